// Package sites has what an agent knows of other sites: their copies from the store, how current these
// are, and where the failover rules send each service. Package gateway writes the copies.
//
// Each site has a view of its own. So a reader of this cluster's view never gets a remote instance.
package sites

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/catalog"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/sites/failover"
	"github.com/gossip/gossip/agent/internal/sites/record"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
)

// Store has the entries; see package entries.
type Store interface {
	kv.Reader
	Follow(prefix string, apply func(changes []*kv.Entry, all bool)) (catchUp func())
}

// Config sets up a Directory.
type Config struct {
	Store Store
	View  *view.Store
	Zones []string         // of DNS, with the last dot
	Now   func() time.Time // wall clock
	Log   hclog.Logger
}

// Directory reads the copies of other sites and the failover rules from the store, and gives
// readers a consistent State of both. Without sites it has no timer. Safe for concurrent use.
type Directory struct {
	cfg  Config
	life *life.Group
	// CatchUp returns when Load has the present entries.
	CatchUp func()

	// Only load uses these, without mu, so that a large copy does not delay readers.
	parser catalog.Parser
	loaded map[string]*content

	mu      sync.Mutex
	sites   map[string]*tracked // never removed, so that the revisions of their views keep growing
	routes  router
	state   *State
	changed chan struct{} // closed when state has other sites or routes
	due     time.Time     // when state expires; zero if it does not
	running bool          // the goroutine of run exists
}

// State has the sites together with the routes that were chosen for them, so that no route leads to
// a site that has just become empty. It is immutable.
type State struct {
	Datacenter string // of this agent
	Local      *view.Snapshot
	Sites      []*Site // sorted by name
	Rules      failover.Rules
	// Routes are by service in lower case. Other services are in this site.
	Routes map[string]failover.Route
	// Rev grows with each change apart from Local.
	Rev uint64

	invalid map[string]error // why the entry of a rule cannot be read, by service
}

// Site returns a site, or nil.
func (s *State) Site(name string) *Site {
	if i := slices.IndexFunc(s.Sites, func(site *Site) bool { return site.Name == name }); i >= 0 {
		return s.Sites[i]
	}
	return nil
}

// Changes has the channels that are closed when there is a newer State.
type Changes struct{ Local, Sites <-chan struct{} }

// Follow returns a Directory that runs until the group ends.
func Follow(group *life.Group, cfg Config) *Directory {
	d := &Directory{
		cfg:     cfg,
		life:    group,
		loaded:  map[string]*content{},
		sites:   map[string]*tracked{},
		routes:  newRouter(cfg.Log),
		state:   &State{},
		changed: make(chan struct{}),
	}
	copies := cfg.Store.Follow(kv.SitePrefix, d.load)
	rules := cfg.Store.Follow(kv.FailoverPrefix, d.loadRules)
	d.CatchUp = func() {
		copies()
		rules()
	}
	return d
}

// Load returns the newest State.
func (d *Directory) Load() *State {
	state, _ := d.Watch()
	return state
}

// Watch returns the newest State, and how to wait for the next.
func (d *Directory) Watch() (*State, Changes) {
	d.mu.Lock()
	defer d.mu.Unlock()
	local, newer := d.cfg.View.Watch()
	if local != d.state.Local || d.expired() {
		d.refresh(local, sameRules)
	}
	return d.state, Changes{newer, d.changed}
}

// expired reports whether the State is outdated by the passing of time. The caller holds mu.
func (d *Directory) expired() bool { return !d.due.IsZero() && !time.Now().Before(d.due) }

// The values for the parameter rulesChanged of refresh.
const (
	sameRules = false
	newRules  = true
)

// refresh builds a new State: first the sites, and then the routes for them. It wakes the watchers
// if more than the local snapshot has changed. The caller holds mu.
func (d *Directory) refresh(local *view.Snapshot, rulesChanged bool) {
	now := time.Now()
	last := d.state
	next := &State{
		Local:      local,
		Rules:      d.routes.rules,
		Rev:        last.Rev,
		Datacenter: d.cfg.View.Datacenter(),
		invalid:    d.routes.invalid,
	}

	d.due = time.Time{}
	for _, name := range slices.Sorted(maps.Keys(d.sites)) {
		site, due := d.sites[name].refresh(now, local)
		d.due = earliest(d.due, due)
		if site != nil {
			next.Sites = append(next.Sites, site)
		}
	}

	rerouted, due := d.routes.update(now, next, last, rulesChanged)
	d.state = next
	d.due = earliest(d.due, due)

	renamed := next.Datacenter != last.Datacenter
	if rulesChanged || rerouted || renamed || !slices.Equal(next.Sites, last.Sites) {
		next.Rev++
		close(d.changed)
		d.changed = make(chan struct{})
	}
	if len(next.Sites) > 0 && !d.running {
		d.running = d.life.Go(d.run)
	}
}

// earliest returns the earlier of two times, where zero means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}

// refreshPause is the minimum pause between two refreshes by run. It limits the work for an agent
// without readers while many checks change.
const refreshPause = 50 * time.Millisecond

// run refreshes the State in the background for as long as there are other sites. A refresh on
// request would not be enough: some readers watch the view of a site directly, and each local failure
// must delay the return of traffic, even if no client asks at that time.
func (d *Directory) run() {
	for {
		_, changes := d.Watch() // refreshes the State if necessary
		d.mu.Lock()
		due := d.due
		running := len(d.state.Sites) > 0
		d.running = running
		d.mu.Unlock()
		if !running {
			return
		}

		wakeAt := cmp.Or(due, time.Now().Add(time.Hour))
		select {
		case <-changes.Local:
		case <-changes.Sites:
		case <-time.After(time.Until(wakeAt)):
		case <-d.life.Done():
			return
		}
		if life.Sleep(d.life, refreshPause) != nil {
			return
		}
	}
}

// loadRules reads all rules after a change of one.
func (d *Directory) loadRules([]*kv.Entry, bool) {
	rules := failover.Rules{}
	invalid := map[string]error{}
	for _, e := range record.Live(d.cfg.Store, kv.FailoverPrefix) {
		if rule, err := failover.Parse(e.Key, e.Value); err == nil {
			rules[rule.Service] = rule
		} else {
			invalid[strings.TrimPrefix(e.Key, kv.FailoverPrefix)] = err
			d.cfg.Log.Warn("ignoring a failover rule", "key", e.Key, "err", err)
		}
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.routes.rules = rules
	d.routes.invalid = invalid
	d.refresh(d.cfg.View.Load(), newRules)
}
