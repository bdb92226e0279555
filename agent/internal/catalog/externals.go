package catalog

import (
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/catalog/external"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
)

// leftTime is how long a deregistered node is listed as left. Load balancers and DNS updates remove it
// at once for that reason; they hold a node that just vanishes.
const leftTime = 24 * time.Hour

// Externals adds the external nodes of the store to the view. Safe for concurrent use.
type Externals struct {
	cfg Config
	// CatchUp returns when the view has the present entries.
	CatchUp func()

	mu    sync.Mutex
	nodes map[string]external.Records
	left  map[string]time.Time // until when each deregistered node is listed as left
}

// FollowExternals follows the store until that stops. Call Sweep every SweepInterval.
func FollowExternals(cfg Config) *Externals {
	x := &Externals{cfg: cfg, nodes: map[string]external.Records{}, left: map[string]time.Time{}}
	x.CatchUp = cfg.Store.Follow(external.Prefix, x.apply)
	return x
}

// apply passes changed entries of external nodes to the view. A node whose entries were deleted is
// listed as left for leftTime. If all is set, changes lists every entry of the store.
func (x *Externals) apply(changes []*kv.Entry, all bool) {
	x.mu.Lock()
	defer x.mu.Unlock()

	// Each affected node gets a key here. Its time is zero if none of its entries was deleted.
	lastDeletion := map[string]time.Time{}
	if all {
		for name := range x.nodes {
			lastDeletion[name] = time.Time{}
		}
		clear(x.nodes)
	}

	for _, e := range changes {
		name := external.NodeOf(e.Key)
		if x.nodes[name] == nil {
			x.nodes[name] = external.Records{}
		}
		if err := x.nodes[name].Apply(e); err != nil {
			x.cfg.Log.Warn("ignoring an entry of an external service", "key", e.Key, "err", err)
		}

		last := lastDeletion[name]
		if e.Deleted && e.Version.Time().After(last) {
			last = e.Version.Time()
		}
		lastDeletion[name] = last
	}

	changed := make(map[string]*view.Member, len(lastDeletion))
	for name, deletedAt := range lastDeletion {
		changed[name] = x.rebuild(name, deletedAt)
	}
	x.cfg.View.SetExternal(changed)
}

// rebuild returns a node for the view after its entries have changed, or nil to remove it from the
// view. deletedAt is the time of the last deletion among these changes, or zero. The caller holds mu.
func (x *Externals) rebuild(name string, deletedAt time.Time) *view.Member {
	m := x.nodes[name].Member(name)
	if len(x.nodes[name]) == 0 {
		delete(x.nodes, name)
	}
	if m != nil {
		delete(x.left, name)
		return m
	}

	// The node does not exist. It is shown as left for leftTime after its deletion.
	if until := deletedAt.Add(leftTime); time.Now().Before(until) {
		x.left[name] = until
	}
	if x.left[name].IsZero() {
		return nil
	}
	return view.Deregistered(name)
}

// Sweep forgets the nodes that were deregistered long ago.
func (x *Externals) Sweep(now time.Time) {
	x.mu.Lock()
	defer x.mu.Unlock()
	gone := map[string]*view.Member{}
	for name, until := range x.left {
		if now.After(until) {
			gone[name] = nil
			delete(x.left, name)
		}
	}
	x.cfg.View.SetExternal(gone)
}
