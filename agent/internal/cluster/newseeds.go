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

// hasNewSeeds reports whether the seeds may lead to another cluster than that of the last run.
func (c *Cluster) hasNewSeeds(store SavedStore) bool {
	// A host can move only if its cluster name or key has changed, if it has neither, or if kv_conflict
	// lets it adopt another store.
	mayMove := store.Renamed || c.anonymous() || c.cfg.KVConflict == config.ConflictAdopt
	if !mayMove {
		return false
	}
	if len(store.IDs) == 0 || len(c.saved()) == 0 || len(c.seeds.all) == 0 { // nothing can conflict
		return false
	}
	if store.Reseeded { // the settings name other seeds than in the last run
		return true
	}

	// The settings are unchanged, but a host name can have new addresses. The seeds count as new if
	// none of these is the address of a saved member.
	ctx, cancel := context.WithTimeout(c.life, seedLookup)
	defer cancel()
	var addrs []netip.AddrPort
	for _, seed := range c.seeds.all {
		if !isLiteral(seed) {
			addrs = append(addrs, c.seeds.peekOthers(ctx, seed)...)
		}
	}
	isSeed := func(m savedMember) bool { return slices.Contains(addrs, m.addr) }
	return len(addrs) > 0 && !slices.ContainsFunc(c.saved(), isSeed)
}

// withholds reports whether the saved members must still be withheld, because the store may have a
// conflict with those of the seeds. Once there is no conflict, or no seed answers, it makes the
// saved members count again, unless Moved has forgotten them.
func (c *Cluster) withholds() bool {
	store := c.store()
	contacts := c.Contacts()
	noSeedAnswers := !contacts.Pending && len(contacts.Seeds) == 0
	decided := !store.Conflict && (store.Decided || noSeedAnswers)
	if decided {
		c.restoreSaved()
	}

	// A conflict also ends the wait for readiness: the agent answers with the members of its seeds.
	if (decided || store.Conflict) && c.Search().Withheld {
		c.updateSearch(func(s *ready.Search) {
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
		c.lastRun = nil
		c.search.WaitUntil = time.Time{} // none of the saved members will answer
		p.Move()
	})

	// Find the members that only the last run has seen.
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

	// The snapshot forgets a member that has left and was reaped.
	c.snapshot.Record(&event.Member{Kind: event.TypeMemberLeave, Members: former})
	c.snapshot.Record(&event.Member{Kind: event.TypeMemberReap, Members: former})
	c.snapshot.Flush(saveWait)
}
