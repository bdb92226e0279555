package cluster

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/contact"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/ready"
)

// A host that moves without a leave has the seeds of its new cluster and the saved members of its
// old one. So an agent with new seeds withholds its saved members while its store is in conflict.

// seedLookup limits the lookups of the host names of all seeds.
const seedLookup = 250 * time.Millisecond

// hasNewSeeds reports whether the seeds may lead to another cluster than the saved members. With the
// name or key of the last run, both belong to this one.
func (c *Cluster) hasNewSeeds(store SavedStore) bool {
	mayMove := store.Renamed || c.anonymous() || c.cfg.KVConflict == config.ConflictAdopt
	if len(store.IDs) == 0 || len(c.saved()) == 0 || len(c.seeds.all) == 0 || !mayMove {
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
	return len(addrs) > 0 && !slices.ContainsFunc(c.saved(), func(m savedMember) bool { return slices.Contains(addrs, m.addr) })
}

// withholds reports whether the store may still have a conflict with the seeds. Once it has none, or none
// of them answers, the saved members count again, unless Moved was called.
func (c *Cluster) withholds() bool {
	store := c.store()
	contacts := c.Contacts()
	decided := !store.Conflict && (store.Decided || !contacts.Pending && len(contacts.Seeds) == 0)
	if decided {
		c.recall()
	}
	if (decided || store.Conflict) && c.Search().Withheld { // in a conflict, the agent answers with the members of its seeds
		c.advance(func(s *ready.Search) {
			s.Withheld = false
			if !s.Met.IsZero() {
				s.Met = time.Now() // the saved members get their ready.RejoinGrace
			}
		})
	}
	return !decided
}

// Moved forgets the members of the last run, because this host is now in another cluster. Members
// that it has seen in this run stay. When Moved returns, a restart does not bring the others back.
func (c *Cluster) Moved() {
	c.moving.Lock()
	defer c.moving.Unlock()
	last := c.saved()
	if len(last) == 0 {
		return
	}
	c.replan(func(p *contact.Plan) {
		c.last, c.search.WaitUntil = nil, time.Time{} // none of them will answer
		p.Move()
	})
	var names []string
	var former []*view.Member
	snap := c.view.Load()
	for _, m := range last {
		if listed, ok := snap.Member(m.name); !ok || listed.Restored() {
			names = append(names, m.name)
			former = append(former, &view.Member{
				Name:   m.name,
				Addr:   m.addr.Addr(),
				Port:   m.addr.Port(),
				Status: view.StatusLeft,
			})
		}
	}
	c.log.Info("this host has moved to another cluster; forgetting the members of its last run", "members", len(names))
	c.core.Post(state.Disown{Names: names, Members: last.addrs()})
	c.trustTracker.disown(names)
	c.snapshot.Record(&event.Member{Kind: event.TypeMemberLeave, Members: former})
	c.snapshot.Record(&event.Member{Kind: event.TypeMemberReap, Members: former})
	c.snapshot.Flush(saveWait)
}
