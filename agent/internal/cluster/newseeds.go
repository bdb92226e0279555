package cluster

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/heal"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
)

// A host that moves without a leave has the seeds of its new cluster and the saved members of its
// old one. So an agent with new seeds withholds its saved members while its store is in conflict.

const (
	seedLookup = 250 * time.Millisecond // for the host names of all seeds
	// Times between two looks at the store, before and in a conflict.
	decisionPoll, conflictPoll = 10 * time.Millisecond, 250 * time.Millisecond
)

// move records whether this host has adopted the store of another cluster.
type move struct {
	mu    sync.Mutex // orders recall and Moved
	moved atomic.Bool
}

// saved returns the members of the last run, unless they belong to another cluster.
func (c *Cluster) saved() savedMembers {
	if c.move.moved.Load() {
		return nil
	}
	return c.last
}

// hasNewSeeds reports whether the seeds may lead to another cluster than the saved members. With the
// name or key of the last run, both belong to this one.
func (c *Cluster) hasNewSeeds(store SavedStore) bool {
	mayMove := store.Renamed || c.anonymous() || c.cfg.KVConflict == config.ConflictAdopt
	if len(store.IDs) == 0 || len(c.last) == 0 || len(c.seeds.all) == 0 || !mayMove {
		return false
	}
	if store.Reseeded {
		return true
	}
	ctx, cancel := context.WithTimeout(c.life, seedLookup)
	defer cancel()
	var addrs []netip.AddrPort
	for _, seed := range c.seeds.all { // only a host name can lead elsewhere by itself
		if !isLiteral(seed) {
			addrs = append(addrs, slices.DeleteFunc(slices.Clone(c.seeds.peek(ctx, seed)), c.seeds.isOwn)...)
		}
	}
	return len(addrs) > 0 && !slices.ContainsFunc(c.last, func(m savedMember) bool { return slices.Contains(addrs, m.addr) })
}

// awaitSeeds returns when the store has no conflict with the seeds, or none of them answers. Then the
// saved members count again, unless Moved was called.
func (c *Cluster) awaitSeeds() {
	c.log.Info("the seeds have changed; contacting them before the members of the last run")
	for pause := decisionPoll; ; {
		store := c.store()
		if store.Conflict && pause == decisionPoll {
			pause = conflictPoll
			c.advance(savedReleased) // the agent answers with the members of its seeds
		}
		if seeds, pending, _ := c.SeedMembers(); !store.Conflict && (store.Decided || !pending && len(seeds) == 0) {
			break
		}
		select {
		case <-time.After(pause):
		case <-c.life.Done():
			return
		}
	}
	c.recall()
	c.advance(savedReleased)
}

// Moved forgets the members of the last run, because this host is now in another cluster. Members
// that it has seen in this run stay. When Moved returns, a restart does not bring the others back.
func (c *Cluster) Moved() {
	c.move.mu.Lock()
	defer c.move.mu.Unlock()
	if c.move.moved.Swap(true) || len(c.last) == 0 {
		return
	}
	c.mu.Lock()
	c.joining.waitUntil = time.Time{} // none of them will answer
	c.mu.Unlock()
	var names []string
	var former []*view.Member
	snap := c.view.Load()
	for _, m := range c.last {
		if listed, ok := snap.Member(m.name); !ok || listed.Restored() {
			names = append(names, m.name)
			former = append(former, &view.Member{Name: m.name, Addr: m.addr.Addr(), Port: m.addr.Port(), Status: view.StatusLeft})
		}
	}
	c.log.Info("this host has moved to another cluster; forgetting the members of its last run", "members", len(names))
	c.core.Post(state.Disown{Names: names, Members: c.last.addrs()})
	c.trustTracker.disown(names)
	c.healer.with(func(p *heal.Planner) {
		for _, name := range names {
			p.RemoveLost(name)
		}
	})
	c.snapshot.Record(&event.Member{Kind: event.TypeMemberLeave, Members: former})
	c.snapshot.Record(&event.Member{Kind: event.TypeMemberReap, Members: former})
	c.snapshot.Flush(saveWait)
}
