package registry

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// maxOutput is how many bytes of the output of a check are published.
const maxOutput = 256

// Service is a service of this agent with its state.
type Service struct {
	definition.Service
	Configured bool // in a file, and not at run time
	Leased     bool // see Lease
	Instance   service.Instance
	Checks     []Check // of the service and of the node
}

// Check is a check with its latest result.
type Check struct {
	definition.Check
	check.Result
}

// Services returns the services of this agent, sorted by ID.
func (r *Registry) Services() []Service {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.services()
}

func (r *Registry) services() []Service {
	checks, all := r.results(), r.all()
	list := make([]Service, 0, len(all))
	for _, id := range slices.Sorted(maps.Keys(all)) {
		s := all[id]
		_, configured := r.configured[id]
		one := Service{Service: s, Configured: configured, Leased: r.leases[id] != nil}
		for _, c := range checks {
			if c.ServiceID == id || c.ServiceID == "" {
				one.Checks = append(one.Checks, c)
			}
		}
		one.Instance = r.instance(s, one.Checks)
		list = append(list, one)
	}
	return list
}

// Status returns the state of a service, or "" if there is none with the ID.
func (r *Registry) Status(id string) service.Status {
	for _, s := range r.Services() {
		if s.ID == id {
			return s.Instance.Status
		}
	}
	return ""
}

// Refresh publishes the instances if they have changed. Call it when the status of a check changes.
func (r *Registry) Refresh() {
	r.publishing.Lock()
	defer r.publishing.Unlock()
	r.refresh()
	r.saveSoon()
}

// refresh is Refresh for callers that hold publishing.
func (r *Registry) refresh() {
	var instances []service.Instance
	last := map[string]service.Instance{}
	services := r.Services()
	r.refreshAt(r.damp(time.Now(), services))
	r.trackHosts(services)
	for _, s := range services {
		instances = append(instances, s.Instance)
		last[s.ID] = s.Instance
	}
	r.mu.Lock()
	r.last = last
	r.mu.Unlock()
	if r.closed || r.started && slices.EqualFunc(instances, r.published, service.Instance.Equal) {
		return
	}
	r.published, r.started = instances, true
	r.cfg.Publish(instances)
}

// Close withdraws all instances, because the agent leaves the cluster. Nothing is published any more.
func (r *Registry) Close() {
	r.publishing.Lock()
	defer r.publishing.Unlock()
	if !r.closed {
		r.closed = true
		r.cfg.Publish(nil)
	}
}

// instance combines a definition, the results of its checks, and the orders of operators. The caller holds mu.
func (r *Registry) instance(s definition.Service, checks []Check) service.Instance {
	last, known := r.last[s.ID]
	known = known && last.Name == s.Name
	i := service.Instance{
		ID: s.ID, Name: s.Name, Address: s.Address, Port: s.Port, Tags: s.Tags, Meta: s.Meta, Status: service.Passing,
		Drain:    r.states[s.ID].Drain || r.states[""].Drain || r.leases[s.ID].drains(),
		Flapping: last.Flapping, Resolved: r.hosts[s.Address],
	}
	for _, c := range checks {
		status, output := c.Result.Status, c.Name+": "+check.Shorten(c.Output, maxOutput)
		if c.Since.IsZero() {
			output = c.Name + ": no result yet"
			if known && status.Worse(last.Status) && r.resumed[c.ID] {
				status, output = last.Status, last.Output
			}
		} else {
			delete(r.resumed, c.ID)
		}
		if status.Worse(i.Status) {
			i.Status, i.Output = status, output
		}
	}
	for _, order := range []state{r.states[""], r.states[s.ID]} {
		if order.Maintenance {
			i.Status, i.Output = service.Maintenance, check.Shorten(order.Reason, maxOutput)
		}
	}
	if i.Since = last.Since; !known || last.Status != i.Status {
		i.Since = time.Now().UTC().Truncate(time.Second)
	}
	i.KeepCritical = known && keepCritical(s, last, i)
	setWeights(&i, s.Weights)
	return i
}

// keepCritical reports whether an instance is critical, but passed within the time that its
// definition allows.
func keepCritical(s definition.Service, last, i service.Instance) bool {
	passed := last.KeepCritical || last.Status == service.Passing || last.Status == service.Warning
	return s.KeepCritical > 0 && passed && i.Status == service.Critical && time.Since(i.Since) < s.KeepCritical
}

func setWeights(i *service.Instance, defined definition.Weights) {
	w := service.Weights{Passing: uint16(defined.Passing), Warning: uint16(defined.Warning)} //nolint:gosec // validated
	i.Weight = uint16(min(w.Share(i.Status), math.MaxUint16))
	if w != (service.Weights{Passing: 1, Warning: 1}) {
		i.Weights = &w
	}
}
