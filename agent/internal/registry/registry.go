// Package registry has the services of this agent: those of its configuration files, and those that were registered at run time. It
// combines the results of their health checks to the state of each instance, and publishes the instances.
package registry

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/check"
	"github.com/gossip/gossip/agent/internal/definition"
	"github.com/gossip/gossip/agent/service"
)

// Checks runs health checks. See package check.
type Checks interface {
	Set(checks []definition.Check)
	Results() map[string]check.Result
	Update(id string, status service.Status, output string) error
}

// Config sets up a Registry.
type Config struct {
	// Path is the file for what is registered at run time; "" keeps it in memory.
	Path string
	// Publish receives the instances after each change, sorted by ID. Calls do not overlap.
	Publish func([]service.Instance)
	// Before are the instances that this agent published in its last run. They keep their state until their checks have results, so
	// that a restart of the agent does not take services out of traffic.
	Before []service.Instance
	// FlapHalfLife is the half-life of the penalty for flapping services; 0 turns damping off.
	FlapHalfLife time.Duration
	// Resolve returns the addresses of a host name, in a list that the registry may modify. Optional.
	Resolve func(ctx context.Context, host string) ([]netip.Addr, error)
	Log     hclog.Logger
}

// Registry has the services of this agent. Safe for concurrent use.
type Registry struct {
	cfg     Config
	checks  Checks
	due     *time.Timer   // fires when time alone changes an instance
	newHost chan struct{} // capacity 1

	mu         sync.Mutex
	configured map[string]definition.Service // in configuration files, by ID; their checks are in them
	nodeChecks []definition.Check            // in configuration files; they count for all services
	registered map[string]definition.Service // at run time, by ID
	// runtimeChecks are the node checks that were registered at run time, by ID.
	runtimeChecks map[string]definition.Check
	states        map[string]state
	last          map[string]service.Instance // as published, at first in the last run; by ID
	reports       map[string]report           // of ttl checks, by ID
	flaps         map[string]flaps            // by ID of the service
	hosts         map[string][]string         // IP addresses by host name

	publishing sync.Mutex // held while publishing; guards the fields below
	published  []service.Instance
	closed     bool
}

// state is what an operator has ordered for a service, or with an empty ID for all services of the node.
type state struct {
	Maintenance bool   `json:"maintenance,omitempty"`
	Reason      string `json:"reason,omitempty"`
	Drain       bool   `json:"drain,omitempty"`
}

// report is what a service last reported for a ttl check.
type report struct {
	Status service.Status `json:"status"`
	Output string         `json:"output,omitempty"`
}

// ErrUnknown means that there is no service or check with the ID.
var ErrUnknown = errors.New("unknown ID")

// New returns a registry with what was registered in earlier runs. Call Start before anything else.
func New(cfg Config) *Registry {
	r := &Registry{
		cfg: cfg, registered: map[string]definition.Service{}, runtimeChecks: map[string]definition.Check{},
		states: map[string]state{}, last: map[string]service.Instance{},
		hosts: map[string][]string{}, newHost: make(chan struct{}, 1), due: time.NewTimer(0),
	}
	for _, i := range cfg.Before {
		r.last[i.ID], r.hosts[i.Address] = i, i.Resolved
	}
	r.load()
	return r
}

// Start begins to run the checks. The ttl checks continue with their last report, and their time begins anew.
func (r *Registry) Start(checks Checks) {
	r.mu.Lock()
	all, reports := r.allChecks(), r.reports
	r.mu.Unlock()
	r.checks = checks
	checks.Set(all)
	for id, last := range reports {
		_ = checks.Update(id, last.Status, last.Output) // fails if the check was deleted
	}
	r.Refresh()
}

// Configure replaces the services and node checks of the configuration files. They win over registered ones with the same ID,
// which are deleted.
func (r *Registry) Configure(services []definition.Service, checks []definition.Check) {
	_ = r.apply(func() error { // never fails
		r.configured = make(map[string]definition.Service, len(services))
		r.nodeChecks = checks
		for _, s := range services {
			r.configured[s.ID] = s
			delete(r.registered, s.ID)
			checks = append(checks[:len(checks):len(checks)], s.Checks...)
		}
		for _, c := range checks {
			delete(r.runtimeChecks, c.ID)
			for id, s := range r.registered {
				s.Checks = without(s.Checks, c.ID)
				r.registered[id] = s
			}
		}
		return nil
	})
}

// apply changes the registry, saves it, and publishes the result.
func (r *Registry) apply(change func() error) error {
	r.mu.Lock()
	if err := change(); err != nil {
		r.mu.Unlock()
		return err
	}
	r.save()
	checks := r.allChecks()
	r.mu.Unlock()
	if r.checks != nil {
		r.checks.Set(checks)
		r.Refresh()
	}
	return nil
}

// Register adds a service, or replaces one with the same ID. Without replaceChecks, checks that are not in the new definition stay.
func (r *Registry) Register(s definition.Service, replaceChecks bool) error {
	return r.apply(func() error {
		if _, ok := r.configured[s.ID]; ok {
			return fmt.Errorf("service %q is defined in a configuration file; change it there", s.ID)
		}
		for _, c := range s.Checks {
			if err := r.available(c); err != nil {
				return err
			}
		}
		if !replaceChecks {
			for _, c := range r.registered[s.ID].Checks {
				if !slices.ContainsFunc(s.Checks, func(n definition.Check) bool { return n.ID == c.ID }) {
					s.Checks = append(s.Checks, c)
				}
			}
		}
		r.registered[s.ID] = s
		return nil
	})
}

// Deregister deletes a service and its checks. The error wraps ErrUnknown if there is none.
func (r *Registry) Deregister(id string) error {
	return r.apply(func() error {
		if _, ok := r.configured[id]; ok {
			return fmt.Errorf("service %q is defined in a configuration file; delete it there and reload the agent", id)
		}
		if _, ok := r.registered[id]; !ok {
			return fmt.Errorf("%w: there is no service %q on this agent", ErrUnknown, id)
		}
		delete(r.registered, id)
		delete(r.states, id)
		return nil
	})
}

// Maintenance takes a service out of traffic, or back. An empty ID stands for all services of the node.
func (r *Registry) Maintenance(id string, on bool, reason string) error {
	return r.order(id, func(s *state) { s.Maintenance, s.Reason = on, reason })
}

// Drain lets a service finish present requests without new ones, or ends that.
func (r *Registry) Drain(id string, on bool) error {
	return r.order(id, func(s *state) { s.Drain = on })
}

func (r *Registry) order(id string, change func(*state)) error {
	return r.apply(func() error {
		if _, ok := r.service(id); !ok && id != "" {
			return fmt.Errorf("%w: there is no service %q on this agent", ErrUnknown, id)
		}
		s := r.states[id]
		change(&s)
		if r.states[id] = s; s == (state{}) {
			delete(r.states, id)
		}
		return nil
	})
}

// UpdateCheck sets the status of a check with a TTL.
func (r *Registry) UpdateCheck(id string, status service.Status, output string) error {
	return r.checks.Update(id, status, output)
}

// service finds a definition. The caller holds mu, as for all methods below but Refresh, Services and Expire.
func (r *Registry) service(id string) (definition.Service, bool) {
	if s, ok := r.configured[id]; ok {
		return s, true
	}
	s, ok := r.registered[id]
	return s, ok
}

// all returns the services by ID.
func (r *Registry) all() map[string]definition.Service {
	all := maps.Clone(r.registered)
	maps.Copy(all, r.configured)
	return all
}

// allChecks returns the checks of the node and of all services.
func (r *Registry) allChecks() []definition.Check {
	checks := r.allNodeChecks()
	for _, s := range r.all() {
		checks = append(checks, s.Checks...)
	}
	sort.Slice(checks, func(i, j int) bool { return checks[i].ID < checks[j].ID })
	return checks
}

// Expire deletes services whose check has been critical for longer than their definition allows.
func (r *Registry) Expire(now time.Time) {
	results := r.checks.Results()
	r.mu.Lock()
	var gone []string
	for _, c := range r.allChecks() {
		_, registered := r.registered[c.ServiceID]
		result := results[c.ID]
		if limit := c.DeregisterCriticalServiceAfter; registered && limit > 0 &&
			result.Status == service.Critical && !result.Since.IsZero() && now.Sub(result.Since) > limit {
			gone = append(gone, c.ServiceID)
		}
	}
	r.mu.Unlock()
	for _, id := range slices.Compact(gone) {
		if r.Deregister(id) == nil {
			r.cfg.Log.Warn("deregistered a service whose check stayed critical", "service", id)
		}
	}
}
