package reconcile

import (
	"math"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// desiredSet is the desired set of servers of a service.
type desiredSet struct {
	set    pool.Service
	gen    uint64
	caused time.Time // when the oldest change in it was seen; zero if there is none
	// trafficGen is the last generation that has changed more than the states of servers.
	trafficGen uint64
}

// sharedState passes the desired servers from the loop to the targets, and what the load
// balancers report back to the loop. Each change wakes the other side.
type sharedState struct {
	mu             sync.Mutex
	sets           map[string]desiredSet
	common         common
	commonGen      uint64 // generation of common
	resyncs        uint64 // calls of requestResync
	changed        chan struct{}
	targets        map[string]observed     // by target ID
	combined       map[string]decide.Facts // the result of facts; nil after a change of targets
	combinedFor    *config.Config          // its argument
	observedChange chan struct{}           // signals a change of targets; capacity 1
	urgent         map[string]time.Time    // by service: until when an update waits for it

	bypasses map[string]targetBypass       // by target ID
	means    map[string]decide.BypassMeans // the result of bypassMeans; nil after a change of bypasses
}

// observed is the state of a load balancer as last read.
type observed struct {
	gens     map[string]uint64 // generations of the services that the load balancer has applied
	assigned *assignment       // with which it has applied them
	runtime  bool              // it has a Runtime API, so it reports its sessions
	actual   adapter.Actual
	stale    bool // the last pass could not read the load balancer
}

func newSharedState() *sharedState {
	return &sharedState{
		sets:           map[string]desiredSet{},
		changed:        make(chan struct{}),
		targets:        map[string]observed{},
		observedChange: make(chan struct{}, 1),
		urgent:         map[string]time.Time{},
		bypasses:       map[string]targetBypass{},
	}
}

func (b *sharedState) setServers(name string, e desiredSet) {
	b.mu.Lock()
	defer b.mu.Unlock()
	old, ok := b.sets[name]
	if ok && old.gen == e.gen {
		return
	}

	e.trafficGen = e.gen
	sameLists := slices.Equal(old.set.Bypassed, e.set.Bypassed) && slices.Equal(old.set.Fenced, e.set.Fenced)
	if ok && e.caused.IsZero() && sameLists {
		e.trafficGen = old.trafficGen
	}
	b.sets[name] = e
	b.wake()
}

// dropServices forgets services that no assignment has any more, and wakes the targets.
func (b *sharedState) dropServices(names []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range names {
		delete(b.sets, name)
		delete(b.urgent, name)
	}
	b.wake()
}

func (b *sharedState) setCommon(c common) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if c.equal(b.common) {
		return
	}
	b.common = c
	b.commonGen++
	b.wake()
}

func (b *sharedState) wake() {
	close(b.changed)
	b.changed = make(chan struct{})
}

// requestResync wakes the targets, and makes each compare everything.
func (b *sharedState) requestResync() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.resyncs++
	b.wake()
}

// desiredState is the input of a target.
type desiredState struct {
	assigned  *assignment
	sets      map[string]desiredSet // the services of the target
	common    common
	commonGen uint64
	resyncs   uint64
	waits     string // why it is not complete yet, as a clause; empty if it is
}

func (o desiredState) pools() adapter.Pools {
	services := make(adapter.Services, len(o.sets))
	for name, e := range o.sets {
		services[name] = e.set
	}
	return adapter.Pools{Services: services, Node: o.common.node, Entries: o.common.entries}
}

// commonKey stands for the common input in a map of generations by service name.
const commonKey = ""

// gens returns the generation of each service, and that of the common input.
func (o desiredState) gens() map[string]uint64 {
	gens := map[string]uint64{commonKey: o.commonGen}
	for name, e := range o.sets {
		gens[name] = e.gen
	}
	return gens
}

// inTransition reports whether a server is on probation or draining: its next state depends on
// the load balancer.
func (o desiredState) inTransition() bool {
	for _, e := range o.sets {
		for _, s := range e.set.Servers {
			if s.State == pool.Probation || s.State == pool.Draining {
				return true
			}
		}
	}
	return false
}

// watch returns the desired state of a target, and a channel that is closed at the next change.
func (b *sharedState) watch(w *worker) (desiredState, <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.inputOf(w.assigned.Load(), w.Traits()), b.changed
}

// inputOf returns the desired state of a target. The caller holds mu.
func (b *sharedState) inputOf(assigned *assignment, traits adapter.Traits) desiredState {
	services := assigned.target.Services
	o := desiredState{assigned: assigned, common: b.common, commonGen: b.commonGen, resyncs: b.resyncs}
	o.sets = make(map[string]desiredSet, len(services))

	// Only a target that reads entries, or has no service to wait for, waits for the common input.
	if len(traits.Entries) > 0 || len(services) == 0 {
		o.waits = b.common.waits
	}
	for _, name := range services {
		e, ok := b.sets[name]
		if !ok {
			o.waits = "the servers of service " + name + " are not known yet"
		}
		o.sets[name] = e
	}
	if waits := assigned.target.Waits; waits != "" {
		o.waits = waits
	}
	return o
}

// isBehind reports whether a target has yet to apply a change of its routes, its traffic or its entries.
func (b *sharedState) isBehind(w *worker) bool {
	b.mu.Lock()
	defer b.mu.Unlock()

	applied := b.targets[w.ID()]
	assigned := w.assigned.Load()
	lacksEntries := len(w.Traits().Entries) > 0 && applied.gens[commonKey] < b.commonGen
	lacksServers := func(service string) bool { return applied.gens[service] < b.sets[service].trafficGen }
	return applied.assigned != assigned || lacksEntries || slices.ContainsFunc(assigned.target.Services, lacksServers)
}

// Input returns what the loop knows of the input of a target, and whether that input is complete.
// The target may belong to another configuration.
func (l *Loop) Input(t Updater) (pools adapter.Pools, complete bool) {
	l.shared.mu.Lock()
	defer l.shared.mu.Unlock()
	o := l.shared.inputOf(&assignment{target: t.Config()}, t.Traits())
	return o.withBypassOf(nil).pools(), o.waits == ""
}

// report stores the state of a load balancer. Without gens, the generations applied before stay
// valid.
func (b *sharedState) report(id string, found observed) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if found.gens == nil {
		found.gens = b.targets[id].gens
		found.assigned = b.targets[id].assigned
	}
	b.targets[id] = found
	b.combined = nil
	signal(b.observedChange)
}

// updateHealth stores the state of a load balancer between two passes if the health of a server
// changed.
func (b *sharedState) updateHealth(id string, actual adapter.Actual) {
	b.mu.Lock()
	found := b.targets[id]
	b.mu.Unlock()

	before := found.actual.Servers
	sameHealth := func(a, b adapter.ActualServer) bool {
		return a.Name == b.Name && a.Pool == b.Pool && a.Health == b.Health
	}
	if !sameRead(before, actual.Servers) && !slices.EqualFunc(before, actual.Servers, sameHealth) {
		b.report(id, observed{runtime: found.runtime, actual: actual})
	}
}

// facts combines, for each service, what all load balancers that use it report. Do not modify the
// result.
func (b *sharedState) facts(cfg *config.Config) map[string]decide.Facts {
	b.mu.Lock()
	defer b.mu.Unlock()

	if b.combined != nil && b.combinedFor == cfg {
		return b.combined
	}

	// Gen becomes the oldest generation that a target has applied. Counted stays true only if all
	// targets report sessions. Checked becomes true if any target has health checks.
	out := make(map[string]decide.Facts, len(cfg.Services))
	for _, s := range cfg.Services {
		out[s.Name] = decide.Facts{Gen: math.MaxUint64, Counted: true, Servers: map[string]instance.Fact{}}
	}

	for _, t := range cfg.Targets {
		found, reported := b.targets[t.ID()]
		bypassed := b.bypasses[t.ID()].applied
		mayReportChecks := t.HAProxy != nil && t.HAProxy.Runtime.Socket != ""
		servers := serversByService(found.actual.Servers)
		for _, service := range t.Services {
			facts, configured := out[service]
			if !configured {
				continue
			}
			if !reported && mayReportChecks {
				facts.Checked = true // assume health checks until its first report
			}
			if len(facts.Servers) == 0 {
				facts.Servers = make(map[string]instance.Fact, len(servers[service]))
			}
			facts.Gen = min(facts.Gen, found.gens[service])
			facts.Bypassed = append(facts.Bypassed, bypassed[service]...)
			facts.Counted = facts.Counted && found.runtime
			facts.OldWorkers = facts.OldWorkers || (found.runtime && found.actual.OldWorkers > 0)
			for _, srv := range servers[service] {
				facts.Servers[srv.Name] = merge(facts.Servers[srv.Name], srv)
				facts.Checked = facts.Checked || srv.Health != adapter.HealthUnknown
			}
			out[service] = facts
		}
	}

	for _, facts := range out {
		if facts.Counted {
			continue
		}
		for name, f := range facts.Servers { // some load balancer does not report its sessions
			f.Sessions = -1 // unknown
			facts.Servers[name] = f
		}
	}
	b.combined = out
	b.combinedFor = cfg
	return out
}

// serversByService groups a list of servers that is sorted by pool. Do not modify the result.
func serversByService(servers []adapter.ActualServer) map[string][]adapter.ActualServer {
	out := map[string][]adapter.ActualServer{}
	for _, list := range splitByPool(servers) {
		service := list[0].Service
		if earlier := out[service]; earlier != nil {
			list = slices.Concat(earlier, list)
		}
		out[service] = list
	}
	return out
}

// merge adds the report of one load balancer about a server.
func merge(f instance.Fact, srv adapter.ActualServer) instance.Fact {
	if addr := netip.AddrPortFrom(srv.Addr, srv.Port); !f.Present {
		f.Addr = addr
	} else if f.Addr != addr {
		f.Addr = netip.AddrPort{}
	}

	disabledInAllOthers := f.Disabled || !f.Present
	f.Disabled = disabledInAllOthers && (srv.Out || srv.Draining)
	f.Present = true
	f.Up = f.Up || srv.Health == adapter.Up
	f.Down = f.Down || srv.Health == adapter.Down
	f.HealthKnown = f.HealthKnown || srv.Health != adapter.HealthUnknown
	if srv.Sessions < 0 || f.Sessions < 0 {
		f.Sessions = -1
	} else {
		f.Sessions += srv.Sessions
	}
	return f
}
