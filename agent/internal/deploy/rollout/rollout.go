// Package rollout changes an entry in waves. It carries out what package decide decides: as the
// driver of the rollouts that were started on this agent, and as a member of those that admit it.
//
// All state is in reserved entries of the store, so it reaches every agent and survives restarts.
// Without a rollout, one goroutine waits for changes of entries; there is no timer and no message.
//
// A rollout needs no consensus. A takeover loses no write, because each record has one writer (see
// package decide). The promoted entry keeps the version that the candidate got at the start.
// Handlers therefore do not run again, two drivers promote the same entry, and every later write
// wins. Before each step the driver asks other agents directly, because its view shows a partition
// only after seconds.
//
// Each member evaluates its own checks. Only its agent knows when a run of a check began, and the
// result before thresholds. Checks that do not pass run again before they are noted: otherwise an
// old failure, or a missing result after a restart, would switch the gate off for that check. Only
// errors of requests are judged by the driver, which knows the members without the candidate.
package rollout

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/deploy/install/follow"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/entries"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/update"
	"github.com/gossip/gossip/agent/internal/update/balancer"
	"github.com/gossip/gossip/agent/internal/view"
)

// Config has the parts that rollouts use.
type Config struct {
	Self    string
	Entries *entries.Store // opened with Candidates
	View    *view.Store
	Updater *update.Updater
	// Installs has what runs on this host.
	Installs *follow.Installers
	// Address is that of this member. A smoke test connects to it with DialService, which may be nil.
	Address     string
	DialService check.Dial
	// Balanced reports whether a load balancer uses a service.
	Balanced func(service string) bool
	// Templates waits until the templates of this host have applied what the agent sees of a key.
	Templates func(ctx context.Context, key string) error
	// HasTemplate reports whether a template of this host reads a key.
	HasTemplate func(key string) bool
	// BalancerHosts, Responses and Requests are Hosts, Responses and Requests of balancer.Balancers.
	BalancerHosts func(service string) []string
	Responses     func(ctx context.Context, host, service string) (list []balancer.Responses, problem string)
	Requests      func(ctx context.Context, service string) api.RequestsResponse
	// Uncounted and FailoverWarnings are those of balancer.Balancers.
	Uncounted        func(ctx context.Context, service string) string
	FailoverWarnings func(service string) []string
	// Failovers returns the services whose traffic is in another site.
	Failovers func() []api.Failover
	// Call is peer.Peer.Call. Manager.Answer must handle peer.KindRollout, and Manager.AnswerEntry
	// peer.KindEntry.
	Call func(ctx context.Context, member string, kind uint8, body []byte, o peer.Options) (peer.Reply, error)
	Now  func() time.Time // the wall clock
	Log  hclog.Logger
}

// Manager has the rollouts of an agent. Safe for concurrent use.
type Manager struct {
	cfg   Config
	life  *life.Group
	store kv.Reader // the stable entries

	mu         sync.Mutex
	watcher    *kv.Watcher
	records    records
	keys       map[string]string     // see cachedKeys; nil after a change
	unread     map[string]*kv.Entry  // by key: reports of other members that are not in records yet
	changed    chan struct{}         // closed when the records, or the entries of their keys, change
	ownChanged chan struct{}         // the same, but not for reports of other members
	driving    map[string]bool       // by ID
	taking     map[string]bool       // by key: this member takes part
	claims     map[string]string     // by key: the ID of a rollout that this agent is about to start
	polls      map[string]*pollState // by key
	logs       map[string]logAnswer  // by key
	tags       map[string]tagAnswer  // by service

	downloads map[string]*download // by ID; mu protects it

	stopping atomic.Bool // see PreStop
	watchMu  sync.Mutex  // held while the checks are started for the end of a watch
	admitMu  sync.Mutex  // held from the check of the limits until a plan is written
}

// Start continues the rollouts in the store, and follows new ones until ctx ends. Call it before the
// cluster listens, and call Stop.
func Start(ctx context.Context, cfg Config) *Manager {
	store := cfg.Entries.Stable()
	m := &Manager{
		cfg:        cfg,
		life:       life.New(ctx),
		store:      store,
		watcher:    store.Watch(""),
		unread:     map[string]*kv.Entry{},
		changed:    make(chan struct{}),
		ownChanged: make(chan struct{}),
		driving:    map[string]bool{},
		taking:     map[string]bool{},
		claims:     map[string]string{},
		polls:      map[string]*pollState{},
		logs:       map[string]logAnswer{},
		tags:       map[string]tagAnswer{},
	}
	// Of the reserved entries, only the records and the freeze concern rollouts.
	m.watcher.Skip = func(key string) bool {
		return kv.Reserved(key) && !strings.HasPrefix(key, prefix) && key != kv.FreezeKey
	}

	m.mu.Lock()
	m.read()
	m.dispatch(true) // these rollouts are restored from the saved store
	m.mu.Unlock()

	// Load the records after each change of the store, which dispatches new rollouts.
	m.life.Go(func() {
		w := store.Watch("")
		for m.life.Err() == nil && w.Wait(m.life) == nil {
			w.Continue(store.Changes())
			m.loadOwn()
		}
	})
	return m
}

// Stop ends the drains of this member. Its rollouts continue after the next start.
func (m *Manager) Stop(ctx context.Context) error { return m.life.Stop(ctx) }

// load returns the present records, and a channel that is closed when they change.
func (m *Manager) load() (records, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.catchUp()
	if len(m.unread) > 0 {
		m.records = m.records.with(slices.Collect(maps.Values(m.unread)))
		clear(m.unread)
	}
	return m.records, m.changed
}

// loadOwn is load for callers that need no reports of other members, which may be outdated. All agents
// get all reports, but usually only the driver and the agents of operators need to decode them.
func (m *Manager) loadOwn() (records, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.catchUp()
	return m.records, m.ownChanged
}

// catchUp reads the changes of the store, and wakes the goroutines concerned. The caller holds mu.
func (m *Manager) catchUp() {
	own, others := m.read()
	if own || others {
		close(m.changed)
		m.changed = make(chan struct{})
	}
	if own {
		close(m.ownChanged)
		m.ownChanged = make(chan struct{})
		m.dispatch(false)
	}
}

// read applies the changes of the store to the records. It only queues the reports of other
// members, which load decodes on demand. others is true if such reports have changed, and own if
// anything else has changed that concerns a rollout. The caller holds mu.
func (m *Manager) read() (own, others bool) {
	changes, all := m.watcher.Poll()
	if all { // the watcher has returned the whole store
		m.records = records{}
		clear(m.unread)
	}

	var toDecode []*kv.Entry
	for _, e := range changes {
		if !strings.HasPrefix(e.Key, prefix) {
			// Of the other entries, only the freeze and the keys with a rollout matter.
			own = own || e.Key == kv.FreezeKey || m.hasRollout(e.Key)
			continue
		}

		id, _, member := splitKey(e.Key)
		foreignReport := id == reports && member != m.cfg.Self
		if !foreignReport {
			toDecode = append(toDecode, e)
			continue
		}

		others = true
		if e.Deleted {
			// Apply a deletion at once, so that unread does not grow with past rollouts.
			delete(m.unread, e.Key)
			toDecode = append(toDecode, e)
		} else {
			m.unread[e.Key] = e
		}
	}

	if len(toDecode) > 0 {
		m.records = m.records.with(toDecode)
	}

	own = own || all || len(toDecode) > 0
	if own {
		m.keys = nil
	}
	return own, others
}

// hasRollout reports whether a key has a plan, or this member still takes part in a rollout of it.
func (m *Manager) hasRollout(key string) bool {
	if kv.Reserved(key) {
		return false
	}
	_, planned := m.cachedKeys()[key]
	return planned || m.taking[key]
}

// dispatch starts a goroutine for each part that this agent has in a rollout, as its driver or as a
// member, unless one runs. restored is true at the start of the agent. The caller holds mu.
func (m *Manager) dispatch(restored bool) {
	all := m.records.all(m.store)
	m.dispatchDownloads(all)
	for _, r := range all {
		id := r.Plan.ID
		key := r.Plan.Key
		p := r.Current()
		if r.Driver() == m.cfg.Self && p.Ended.IsZero() && !m.driving[id] {
			m.driving[id] = m.life.Go(func() {
				m.drive(id)
				m.markEnded(m.driving, id)
			})
		}

		// A member finishes with one rollout of a key before it takes part in the next.
		last := r.Reports[m.cfg.Self]
		occupied := last.ID != id && last.Busy() && m.records.plans[last.ID] != nil
		if !m.taking[key] && !occupied && m.involved(r, r.Report(m.cfg.Self)) {
			m.taking[key] = m.life.Go(func() {
				m.takePart(r, restored)
				m.markEnded(m.taking, key)
			})
		}
	}
}

// involved reports whether this member has work in a rollout.
func (m *Manager) involved(r decide.Rollout, report decide.Report) bool {
	if report.Busy() {
		return true
	}
	p := r.Current()
	return !p.State.Ended() && slices.Contains(p.Admit, m.cfg.Self)
}

// markEnded removes a goroutine that has ended from running, and starts those that had to wait for
// it.
func (m *Manager) markEnded(running map[string]bool, name string) {
	m.loadOwn()
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(running, name)
	m.dispatch(false)
}

// write stores a record and sends it to the other agents.
func (m *Manager) write(key string, record any) error {
	value, err := json.Marshal(record)
	if err != nil {
		return err
	}
	return m.cfg.Entries.WriteReserved(kv.Write{Key: key, Value: value})
}

// after returns a channel that receives after the earliest of the times that are not zero, or never.
func after(now time.Time, times ...time.Time) <-chan time.Time {
	times = slices.DeleteFunc(times, time.Time.IsZero)
	if len(times) == 0 {
		return nil
	}
	return time.After(slices.MinFunc(times, time.Time.Compare).Sub(now))
}
