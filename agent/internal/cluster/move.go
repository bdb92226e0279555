package cluster

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/internal/cluster/heal"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
)

// A host that moves without a leave has the seeds of its new cluster and the saved members of its
// old one. If it contacted both, it would merge the clusters. So an agent with unfamiliar seeds
// withholds its saved members until its store shows which cluster it is in.

// The limits count from the start.
const (
	seedLookup     = 250 * time.Millisecond // for the host names of all seeds
	seedLimit      = 2 * time.Second        // until a seed has answered
	originLimit    = 10 * time.Second       // until a member has described its store
	contestedLimit = 90 * time.Second       // until one of two restarted clusters prevails; see package origin
	originPoll     = 10 * time.Millisecond
)

// move records whether this host has moved to another cluster since its last run.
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

// mayHaveMoved reports whether the seeds may lead to another cluster than the saved members.
func (c *Cluster) mayHaveMoved() bool {
	unproven, reseeded := c.replica.Unproven()
	if !unproven || len(c.last) == 0 {
		return false
	}
	ctx, cancel := context.WithTimeout(c.life, seedLookup)
	defer cancel()
	familiar, unfamiliar := false, false
	for _, seed := range c.seeds.all {
		if !reseeded && (familiar || isLiteral(seed)) { // only a host name can lead elsewhere
			continue
		}
		addrs := c.peekSeed(ctx, seed)
		unfamiliar = unfamiliar || len(addrs) == 0 && reseeded
		for _, addr := range addrs {
			if slices.ContainsFunc(c.last, func(m savedMember) bool { return m.addr == addr }) {
				familiar = true
			} else if !c.isOwn(addr) {
				unfamiliar = true
			}
		}
	}
	// A familiar one among new seeds may have moved before this host.
	return unfamiliar && (reseeded || !familiar)
}

// awaitOrigin waits until the store shows whether this host has moved, or cannot show it. Then the
// saved members count again, unless Moved was called.
func (c *Cluster) awaitOrigin() {
	c.log.Info("the seeds are not members of the last run; contacting them first")
	tick := time.NewTicker(originPoll)
	defer tick.Stop()
	start := time.Now()
	for sharedAt := start; c.life.Err() == nil; <-tick.C {
		unproven, _ := c.replica.Unproven()
		shared, contested := c.replica.Company()
		if !shared {
			sharedAt = time.Now()
		}
		limit := seedLimit
		switch {
		case !unproven:
			limit = 0
		case contested:
			limit = contestedLimit
		case shared: // that member may have moved together with this host
			limit = sharedAt.Sub(start) + rejoinGrace
		case c.seesOthers():
			limit = originLimit
		case c.seeds.tried.Load():
			limit = 0
		}
		if time.Since(start) >= min(limit, contestedLimit) {
			break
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

// checkSeed returns gossip.ErrStranger if a former member answers at an address, and runs in another
// cluster.
func (c *Cluster) checkSeed(addr netip.AddrPort) error {
	peer, err := c.gossip.ReadState(addr)
	if err != nil {
		return err
	}
	c.core.Inspect(func(s *state.State) {
		if s.HasMoved(peer) {
			err = gossip.ErrStranger
		}
	})
	return err
}
