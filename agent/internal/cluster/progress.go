package cluster

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/ready"
)

// Search returns how far this agent is in finding its members.
func (c *Cluster) Search() ready.Search {
	refused := c.seeds.refusal() != nil
	c.mu.Lock()
	defer c.mu.Unlock()
	c.search.Refused = refused
	return c.search
}

// advance changes the search, and publishes the result.
func (c *Cluster) advance(change func(*ready.Search)) {
	c.mu.Lock()
	met := c.search.Met
	change(&c.search)
	grace := !c.search.Synced && !c.search.Met.Equal(met)
	c.mu.Unlock()
	if grace {
		c.reassessAfter(ready.RejoinGrace)
	}
	c.view.Reassess()
}

func (c *Cluster) reassessAfter(wait time.Duration) { c.after(wait, func() { c.view.Reassess() }) }

func noteMet(s *ready.Search) {
	if s.Met.IsZero() {
		s.Met = time.Now()
	}
}

// synced is called for each assessment of the view, and keeps the result once the search is complete.
func (c *Cluster) synced() bool {
	s := c.Search()
	if s.Withheld { // the store has the view assessed when it has decided
		wake(c.replanned)
	}
	if s.Synced || !s.Complete(time.Now()) {
		return s.Synced
	}
	if s.Met.IsZero() && !s.WaitUntil.IsZero() {
		c.log.Warn("none of the members from before the restart answers; DNS answers without them from now on", "members", len(c.saved()))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.search.Synced = true
	return true
}

// Found ends the search, because the operator has declared that there are no other members.
func (c *Cluster) Found() { c.advance(func(s *ready.Search) { s.Synced = true }) }

// exchanged is called after an exchange of state, when its members are in the view. A peer that
// has just returned from a leave is listed as leaving until it refutes that, and no exchange follows.
func (c *Cluster) exchanged() {
	peer := func(m *view.Member) bool { return isLive(m) && m.Name != c.cfg.NodeName }
	if c.Search().Met.IsZero() && slices.ContainsFunc(c.view.Roster().Members, peer) {
		c.advance(noteMet)
	}
}
