// Package registry has the services of this agent: those of its configuration files, and those that
// were registered at run time. It combines the results of their health checks to the state of each
// instance, and publishes the instances.
package registry

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/atomicfile"
	"github.com/gossip/gossip/agent/service"
)

// Checks runs health checks. See package check.
type Checks interface {
	Set(checks []definition.Check, removed ...string)
	Unreported() []string
	Results() map[string]check.Result
	Result(id string) check.Result
	Update(id string, status service.Status, output string) error
	Renew(id string)
	Restore(id string, last check.Result)
	Paused(lost time.Duration)
	RunNow(id string)
	Recheck(id string)
	Remeasure(id string)
	Discard(id string)
	Invalidate(id, why string)
	Next() <-chan struct{}
	Wake()
}

// Config sets up a Registry.
type Config struct {
	// Path is the file for what is registered at run time; "" keeps it in memory. The results of
	// checks are saved beside it.
	Path string
	// Unusable is why there is no Path although one is configured. Changes then report it.
	Unusable error
	// Publish receives the instances that are new or have changed, and the IDs of those that are gone. The
	// first call has all instances, even if there are none. Calls do not overlap. If the node has checks,
	// tagged addresses, a drain or maintenance, an instance without an ID stands for it.
	Publish func(changed []service.Instance, removed []string)
	// Admit receives what Publish would receive after a registration or reload, and may also get
	// unchanged instances. An error refuses the change. It must not call the registry. Optional.
	Admit func(changed []service.Instance, removed []string) error
	// Before are the instances that this agent published in its last run. They keep their state until
	// their checks have results, so that a quick restart of the agent does not take services out of
	// traffic.
	Before []service.Instance
	// ForbidScripts makes the script checks that clients have registered in earlier runs fail.
	ForbidScripts bool
	// Address is that of the member, for checks that name no host.
	Address string
	// TaggedAddresses are those of the node. They are published with its checks.
	TaggedAddresses map[string]service.TaggedAddress
	// Boot identifies the present boot of the host; "" if that is unknown.
	Boot string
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

	mu sync.Mutex
	settings
	running      map[string]definition.Check // the checks that follow from the settings, by ID
	sortedChecks []definition.Check          // the cached result of allChecks, or nil
	processless  map[string]bool             // the IDs of the registered services that are tied to no process
	unsaved      unsaved
	// resumed has the checks of the last run that still lack a result. Until they have one, their
	// instances keep the status of Config.Before.
	resumed   map[string]bool
	last      map[string]service.Instance // as published, at first in the last run; by ID
	flaps     map[string]flaps            // by ID of the service
	hosts     map[string]*host            // by host name
	leases    map[string]leases           // by ID of the service
	allLeases leases                      // each lease once
	hold      state                       // the unsaved maintenance of the node, from Hold
	held      map[string]state            // the same by name of the service, from HoldService
	absent    bool                        // this run began after an absence; see absence.go

	replaced         map[string]time.Time // by ID: when another instance may have taken over as the primary
	standbyWithdrawn map[string]time.Time // by ID: when a standby of its service last went into maintenance
	passed           map[string]time.Time // by ID; see lastPassed
	equals           map[instanceKey]bool // instances that have stopped passing, and are no standbys

	lastPause time.Time // when the agent last continued after more than maxAbsence

	publishing      sync.Mutex                  // held from a change until it is published, before mu; guards the fields below
	published       map[string]service.Instance // by ID
	started, closed bool
	reported        map[string]reported // the results that the published instances show, by check
	dueAt           time.Time           // when due fires; zero means never
	pauseEnd        time.Time           // until then, new results are collected for one refresh

	files files
	queue queue
}

// settings is what configuration files and clients have set. Slices in it are never modified.
type settings struct {
	configured    map[string]definition.Service // in configuration files, by ID; their checks are in them
	nodeChecks    []definition.Check            // in configuration files; they count for all services
	registered    map[string]definition.Service // at run time, by ID
	runtimeChecks map[string]definition.Check   // of the node, registered at run time, by ID
	states        map[string]state
	former        []api.FormerInstance // of containers, the oldest first
}

func (s settings) clone() settings {
	return settings{
		configured:    maps.Clone(s.configured),
		nodeChecks:    s.nodeChecks,
		registered:    maps.Clone(s.registered),
		runtimeChecks: maps.Clone(s.runtimeChecks),
		states:        maps.Clone(s.states),
		former:        s.former,
	}
}

// state is what an operator has ordered for a service, or with an empty ID for all services of the node.
type state struct {
	Maintenance bool   `json:"maintenance,omitempty"`
	Reason      string `json:"reason,omitempty"`
	Drain       bool   `json:"drain,omitempty"`
}

func (s state) withholds() bool { return s.Maintenance || s.Drain }

// ErrUnknown means that there is no service or check with the ID.
var ErrUnknown = errors.New("unknown ID")

// New returns a registry with what was registered in earlier runs. Call Start before anything else.
func New(cfg Config) *Registry {
	r := &Registry{
		cfg: cfg,
		settings: settings{
			registered:    map[string]definition.Service{},
			runtimeChecks: map[string]definition.Check{},
			states:        map[string]state{},
		},
		running:          map[string]definition.Check{},
		processless:      map[string]bool{},
		last:             map[string]service.Instance{},
		flaps:            map[string]flaps{},
		leases:           map[string]leases{},
		held:             map[string]state{},
		hosts:            map[string]*host{},
		replaced:         map[string]time.Time{},
		standbyWithdrawn: map[string]time.Time{},
		passed:           map[string]time.Time{},
		equals:           map[instanceKey]bool{},
		published:        map[string]service.Instance{},
		reported:         map[string]reported{},
		newHost:          make(chan struct{}, 1),
		due:              time.NewTimer(0),
	}

	for _, i := range cfg.Before {
		r.last[i.ID] = i
		if isHostName(i.Address) {
			r.hosts[i.Address] = &host{addrs: i.Resolved, services: map[string]bool{}}
		}
	}
	r.load()
	r.indexAll()
	return r
}

// Start begins to run the checks, with their results from the last run, and publishes the instances.
// After an absence, it waits for new results for up to resultWait.
func (r *Registry) Start(checks Checks) {
	r.mu.Lock()
	r.checks = checks
	checks.Set(r.allChecks())
	r.restoreResults()
	r.mu.Unlock()
	r.Refresh()
	if r.absent {
		r.remeasure(context.Background(), func(Check) bool { return true })
	}
}

// Configure replaces the services and node checks of the configuration files. They win over registered
// ones with the same ID, which are deleted. After Start, Config.Admit can refuse the change.
func (r *Registry) Configure(services []definition.Service, checks []definition.Check) error {
	err := r.apply(wholeNode, nil, func() error {
		before := r.all()
		r.configured = make(map[string]definition.Service, len(services))
		r.nodeChecks = checks
		fileChecks := slices.Clone(checks)
		for _, s := range services {
			s = s.WithWorkerCheck()
			r.configured[s.ID] = s
			delete(r.registered, s.ID)
			fileChecks = append(fileChecks, s.Checks...)
		}

		// Delete the registered checks whose IDs the files use.
		taken := make(map[string]bool, len(fileChecks))
		for _, c := range fileChecks {
			delete(r.runtimeChecks, c.ID)
			taken[c.ID] = true
		}
		for id, s := range r.registered {
			s.Checks = slices.DeleteFunc(slices.Clone(s.Checks), func(c definition.Check) bool { return taken[c.ID] })
			r.registered[id] = s
		}
		if reflect.DeepEqual(before, r.all()) {
			return nil
		}
		return r.admit(wholeNode)
	})
	if errors.Is(err, atomicfile.ErrNotSaved) {
		return nil // the configuration files have this change
	}
	return err
}

// renew restarts the time of ttl checks that are registered again as healthy. Some clients do that
// instead of reporting.
func (r *Registry) renew(checks ...definition.Check) {
	for _, c := range checks {
		if healthy(c.Status) {
			r.checks.Renew(c.ID)
		}
	}
}

// Register adds a service, or replaces one with the same ID. Without replaceChecks, checks that are
// not in the new definition stay.
func (r *Registry) Register(s definition.Service, replaceChecks bool, applied ...Applied) error {
	return r.apply(s.ID, applied, func() error {
		if _, ok := r.configured[s.ID]; ok {
			return fmt.Errorf("service %q is defined in a configuration file; change it there", s.ID)
		}
		for _, c := range s.WithProcessCheck().Checks {
			if err := r.checkIDFree(c); err != nil {
				return err
			}
		}

		before := r.registered[s.ID]
		given := s.Checks
		s.Checks = slices.Clone(given)
		if !replaceChecks {
			for _, c := range before.Checks {
				if !slices.ContainsFunc(s.Checks, func(n definition.Check) bool { return n.ID == c.ID }) {
					s.Checks = append(s.Checks, c)
				}
			}
		}

		r.registered[s.ID] = s
		if !reflect.DeepEqual(before, s) {
			if err := r.admit(s.ID); err != nil {
				return err
			}
		}
		r.renew(given...)
		return nil
	})
}

// Deregister deletes a service and its checks. The error wraps ErrUnknown if there is none.
func (r *Registry) Deregister(id string, applied ...Applied) error {
	return r.apply(id, applied, func() error {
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
func (r *Registry) Maintenance(id string, on bool, reason string, applied ...Applied) error {
	return r.order(id, applied, func(s *state) {
		s.Maintenance = on
		s.Reason = reason
	})
}

// Drain lets a service finish present requests without new ones, or ends that.
func (r *Registry) Drain(id string, on bool, applied ...Applied) error {
	return r.order(id, applied, func(s *state) { s.Drain = on })
}

// order changes and saves what an operator has ordered for a service, or for the node if id is empty.
func (r *Registry) order(id string, applied []Applied, change func(*state)) error {
	return r.apply(id, applied, func() error {
		if _, ok := r.service(id); !ok && id != "" {
			return fmt.Errorf("%w: there is no service %q on this agent", ErrUnknown, id)
		}
		s := r.states[id]
		change(&s)
		r.states[id] = s
		if s == (state{}) {
			delete(r.states, id)
		}
		r.unsaved.all = true // orders are rare, and must never be only in the journal; see smallHost
		return nil
	})
}

// UpdateCheck sets the status of a check with a TTL, and saves it. The wait for the disk is short,
// because the client must send its next report in time.
func (r *Registry) UpdateCheck(id string, status service.Status, output string, applied ...Applied) error {
	before := r.checks.Result(id).Status
	c, err := r.update(id, status, output)
	if err != nil || r.cfg.Path == "" {
		return err
	}

	wait := min(saveWait, c.TTL/4)
	timeoutErr := errSlowDisk
	if status == before {
		// The report only extends the deadline of the check. If that is lost, the check merely expires
		// earlier after a restart, so a slow disk is no error.
		wait = min(wait, deadlineWait)
		timeoutErr = nil
	}

	b := r.enqueue(id)
	if !b.await(applied, wait) {
		return timeoutErr
	}
	return b.reports[id]
}

// update sets the status of a ttl check, and publishes it if it is new.
func (r *Registry) update(id string, status service.Status, output string) (Check, error) {
	r.publishing.Lock() // so Changed finds the result published
	defer r.publishing.Unlock()
	if err := r.checks.Update(id, status, output); err != nil {
		return Check{}, err
	}
	r.mu.Lock()
	c, _ := r.check(id)
	r.mu.Unlock()

	last := r.reported[id]
	alreadyPublished := last.status == c.Result.Status && !last.since.IsZero()
	if alreadyPublished {
		return c, nil
	}
	r.reported[id] = reportedOf(&c.Result) // the caller saves this result, so refresh need not
	r.refresh(c.ServiceID)
	return c, nil
}

// service finds a definition. The caller holds mu, as for all methods below but Expire.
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

// appendChecks adds the checks of a service as they run.
func (r *Registry) appendChecks(list []definition.Check, s definition.Service) []definition.Check {
	for _, c := range s.WithProcessCheck().Checks {
		list = append(list, c.At(s, r.cfg.Address))
	}
	return list
}

// Expire deletes services whose check has been critical for longer than their definition allows. That
// time starts again after a pause of the agent, and after a run that the agent could not start.
func (r *Registry) Expire(now time.Time) {
	err := r.commit(wholeNode, func() error {
		before := len(r.registered)
		for _, c := range r.results() {
			if r.requiresDeregistration(c, now) {
				delete(r.registered, c.ServiceID)
				delete(r.states, c.ServiceID)
				r.cfg.Log.Warn("deregistered a service whose check stayed critical", "service", c.ServiceID)
			}
		}
		if len(r.registered) == before {
			return errUnchanged
		}
		return nil
	})
	if err == nil {
		r.enqueue() // a failed save is logged and repeated
	}
}

// requiresDeregistration reports whether a check has been critical for too long. Services from
// configuration files, and services with a lease, are never deregistered. Neither does a forbidden script
// deregister its service, because its failure says nothing about that.
func (r *Registry) requiresDeregistration(c Check, now time.Time) bool {
	_, registered := r.registered[c.ServiceID]
	limit := c.DeregisterCriticalServiceAfter
	if !registered || limit <= 0 || r.leases[c.ServiceID] != nil || c.Forbidden {
		return false
	}
	if c.Result.Status != service.Critical || c.Since.IsZero() {
		return false
	}

	criticalFor := min(now.Sub(c.Since), now.Sub(c.Skipped), now.Sub(r.lastPause))
	return criticalFor > limit
}

// errUnchanged makes commit return without a refresh.
var errUnchanged = errors.New("nothing to change")
