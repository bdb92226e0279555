package service

// MetaRole is the key of Instance.Meta which says that no definition is behind a registered instance. An
// agent publishes such an instance in place of that of its tag role, while the service does not run there.
const MetaRole = "gossip-role"

// StandsForRole reports whether the instance has [MetaRole].
func (i Instance) StandsForRole() bool { return i.Meta[MetaRole] == "true" }
