package service

// MetaDynamicPort is the key of Instance.Meta which says that the port was free by chance, as one that
// Docker chooses. Another service can have it after the next restart.
const MetaDynamicPort = "gossip-dynamic-port"

// HasDynamicPort reports whether the instance has [MetaDynamicPort]. Then an open port says nothing
// about the instance: only its own agent knows whether it still has the port.
func (i Instance) HasDynamicPort() bool { return i.Meta[MetaDynamicPort] == "true" }

// HasFixedPort reports whether the instance has a port that was not chosen by chance.
func (i Instance) HasFixedPort() bool { return i.Port != 0 && !i.HasDynamicPort() }
