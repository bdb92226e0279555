package desired

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/service"
)

// reportTTL is how long the watcher may be silent until 'gossip status' warns.
const reportTTL = "1m"

// Limits in bytes. The agent closes the connection for a request above 1 MiB, so one huge label would
// stop the watcher.
const (
	maxDefinition = 512 << 10
	maxReason     = 512
)

// Instance is what a container publishes for one port.
type Instance struct {
	ID, Name string
	Address  string // "" is that of the member
	Port     uint16 // of the host; 0 if there is none
	Tags     []string
	Meta     map[string]string
	// Refused is why the instance stays critical, or "".
	Refused string
	// Kept are the rules of an earlier version on which the instance depends.
	Kept definition.KeptRules
	// Definition is the JSON for the agent.
	Definition string

	addr netip.Addr // Address, or that of the member
}

// Registration is an instance of a container as the agent has it.
type Registration struct {
	service.Instance
	Notes string // of its check "container"
}

// Registration returns what the agent has after it has accepted the Definition.
func (i *Instance) Registration() Registration {
	return Registration{service.Instance{ID: i.ID, Name: i.Name, Port: i.Port, Tags: i.Tags, Meta: i.Meta}, i.Kept.Notes()}
}

// define sets the Definition. portCheck may be nil.
func (i *Instance) define(portCheck map[string]any) {
	checks := []map[string]any{
		{"id": definition.ContainerCheckID(i.ID), "name": "container", "ttl": reportTTL, "notes": i.Kept.Notes()},
	}
	if portCheck != nil {
		portCheck["id"] = service.DefaultCheck(i.ID, i.Name).ID
		checks = append(checks, portCheck)
	}
	text, _ := json.Marshal(map[string]any{ // these types cannot fail
		"id": i.ID, "name": i.Name, "address": i.Address, "port": i.Port, "tags": i.Tags, "meta": i.Meta, "checks": checks,
	})
	i.Definition = string(text)
}

// validate returns the error with which the agent would refuse the Definition.
func (i *Instance) validate() error {
	if len(i.Definition) > maxDefinition {
		return fmt.Errorf("together they have over %d KiB", maxDefinition>>10)
	}
	var object map[string]any
	if err := json.Unmarshal([]byte(i.Definition), &object); err != nil {
		return err
	}
	const strict = true
	_, err := definition.ServiceFromObject(object, strict)
	return err
}

// Refuse returns the instance without what its labels have added, so that it can show the reason.
func (i Instance) Refuse(reason string) Instance {
	i.Refused = phrase.Cut(reason, maxReason)
	i.Tags = nil
	i.Meta = map[string]string{definition.ProcessMeta: i.Meta[definition.ProcessMeta]}
	i.define(nil)
	return i
}

// IsRegisteredAs reports whether the agent has this instance, for the same process and port.
func (i *Instance) IsRegisteredAs(registered Registration) bool {
	sameProcess := i.Meta[definition.ProcessMeta] == registered.Meta[definition.ProcessMeta]
	return sameProcess && i.Port == registered.Port && i.hasLabelsOf(registered)
}

// hasLabelsOf reports whether a registered instance has the same name, tags and meta, apart from the process.
func (i *Instance) hasLabelsOf(registered Registration) bool {
	meta := maps.Clone(i.Meta)
	meta[definition.ProcessMeta] = registered.Meta[definition.ProcessMeta]
	return i.Name == registered.Name && slices.Equal(i.Tags, registered.Tags) && maps.Equal(meta, registered.Meta)
}

// Owns reports whether the watcher has registered an instance.
func Owns(registered service.Instance) bool {
	_, hasProcess := registered.Meta[definition.ProcessMeta]
	_, _, isContainer := definition.SplitContainerID(registered.ID)
	return hasProcess && isContainer
}

// ContainerOf returns the name of the container in the ID of an instance.
func ContainerOf(id string) string {
	name, _, _ := definition.SplitContainerID(id)
	return name
}
