package agent

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/format"
	"github.com/gossip/gossip/agent/internal/check"
	"github.com/gossip/gossip/agent/internal/definition"
	"github.com/gossip/gossip/agent/internal/kv"
	"github.com/gossip/gossip/agent/service"
)

// Each agent publishes its registered services as entries _service/NODE/ID of the key-value store. Every agent adds those of all
// members to its view.

const servicePrefix = "_service/"

// serviceKey returns the key of a service, or with an empty ID the prefix of all services of a member.
func serviceKey(node, id string) string { return servicePrefix + url.PathEscape(node) + "/" + id }

// serviceOwner returns the member and the ID of a key.
func serviceOwner(key string) (node, id string, ok bool) {
	name, id, ok := strings.Cut(strings.TrimPrefix(key, servicePrefix), "/")
	node, err := url.PathUnescape(name)
	return node, id, ok && err == nil
}

// catalog keeps the services of all members in the view up to date until the agent stops.
func (a *Agent) catalog() {
	members := map[string]map[string]service.Instance{} // by name and ID
	a.kv.Follow(servicePrefix, func(changes []*kv.Entry, _ bool) {
		changed := map[string][]service.Instance{}
		own := false
		for _, e := range changes {
			node, id, ok := serviceOwner(e.Key)
			own = own || node == a.cfg.NodeName
			if !ok || e.Writer != node { // only the member itself may register its services
				continue
			}
			if members[node] == nil {
				members[node] = map[string]service.Instance{}
			}
			delete(members[node], id)
			if !e.Deleted {
				instance, err := parseInstance(id, e.Value)
				if err == nil {
					members[node][id] = instance
				} else {
					a.log.Warn("ignoring a service of a member", "member", node, "id", id, "err", err)
				}
			}
			changed[node] = nil
		}
		for node := range changed {
			for _, instance := range members[node] {
				changed[node] = append(changed[node], instance)
			}
			slices.SortFunc(changed[node], func(a, b service.Instance) int { return strings.Compare(a.ID, b.ID) })
			if len(members[node]) == 0 {
				delete(members, node)
			}
		}
		a.view.Register(changed)
		if own { // another member may have deleted or overwritten an entry
			a.services.Republish()
		}
	})
}

// maxPublished limits the output of checks that this agent accepts from others, in bytes.
const maxPublished = 1024

// checkInstanceFormat refuses the entry of a service in a later format. Version 1 is written without
// a marker, so that an upgrade neither rewrites the entries nor needs more room in the store.
func checkInstanceFormat(value []byte) error {
	return format.CheckJSON("the entry of the service", value, 1)
}

// parseInstance reads the entry of a service. It comes from another member, and its texts get into DNS, the configuration of load
// balancers and terminals.
func parseInstance(id string, value []byte) (service.Instance, error) {
	var i service.Instance
	if err := checkInstanceFormat(value); err != nil {
		return i, err
	}
	if err := json.Unmarshal(value, &i); err != nil {
		return i, err
	}
	i.ID = id
	i.Output = definition.Printable(check.Shorten(i.Output, maxPublished))
	if !slices.Contains([]service.Status{service.Passing, service.Warning, service.Critical, service.Maintenance}, i.Status) {
		return i, fmt.Errorf("unknown status %q", i.Status)
	}
	return i, definition.Service{
		ID: i.ID, Name: i.Name, Address: i.Address, Port: i.Port, Tags: i.Tags, Meta: i.Meta, Weights: definition.Weights{Passing: 1},
	}.Validate()
}

// publishServices makes the entries of this agent equal to its services.
func (a *Agent) publishServices(instances []service.Instance) {
	wanted := map[string][]byte{}
	for _, i := range instances {
		value, err := json.Marshal(i)
		if err != nil {
			a.log.Error("cannot publish a service", "id", i.ID, "err", err)
			continue
		}
		wanted[serviceKey(a.cfg.NodeName, i.ID)] = value
	}
	var writes []kv.Write
	a.kv.Each(serviceKey(a.cfg.NodeName, ""), "", func(e *kv.Entry) bool {
		value, ok := wanted[e.Key]
		switch {
		case ok && !e.Deleted && e.Writer == a.cfg.NodeName && string(e.Value) == string(value):
			delete(wanted, e.Key)
		case !ok && !e.Deleted:
			writes = append(writes, kv.Write{Key: e.Key, Delete: true})
		}
		return true
	})
	for key, value := range wanted {
		writes = append(writes, kv.Write{Key: key, Value: value})
	}
	if len(writes) == 0 {
		return
	}
	if err := a.kv.WriteReserved(writes...); err != nil {
		a.log.Error("cannot publish the services of this agent", "err", err)
	}
}
