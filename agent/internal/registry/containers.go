package registry

import (
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// ReportContainers sets the checks that have the states of containers. It returns the instances whose
// check has a new status, and those that have no such check. It does not wait for the disk: after a
// restart of the agent, the watcher reports again.
func (r *Registry) ReportContainers(states []api.ContainerState) (changed, unknown []string) {
	var outdated []string // the instances to publish again
	r.mu.Lock()
	for _, state := range states {
		status := service.Passing
		if state.Problem != "" {
			status = service.Critical
		}

		c, found := r.check(definition.ContainerCheckID(state.ID))
		if !found || !c.OutlastsTTL || c.ServiceID != state.ID || r.checks.Update(c.ID, status, state.Problem) != nil {
			unknown = append(unknown, state.ID)
			continue
		}
		if status != c.Result.Status {
			changed = append(changed, state.ID)
			outdated = append(outdated, state.ID)
		}
		if f := r.flaps[state.ID]; f.stopped != state.Planned {
			f.stopped = state.Planned
			r.flaps[state.ID] = f
			outdated = append(outdated, state.ID)
		}
	}
	r.mu.Unlock()

	// Damping must see a planned stop before the watcher registers the next process.
	r.refreshServices(outdated)
	return changed, unknown
}

// ConfiguredNames returns the sorted names of the services in configuration files.
func (r *Registry) ConfiguredNames() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	names := map[string]bool{}
	for _, s := range r.configured {
		names[s.Name] = true
	}
	return slices.Sorted(maps.Keys(names))
}

// OtherEndpoints returns the instances that were registered at run time, and are tied to no process.
func (r *Registry) OtherEndpoints() (list []api.ServiceEndpoint) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for id := range r.processless {
		s := r.registered[id]
		list = append(list, api.ServiceEndpoint{Service: s.Name, Address: s.Address, Port: s.Port})
	}
	return list
}
