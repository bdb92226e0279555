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

// updateSearch changes the search, and publishes the result.
func (c *Cluster) updateSearch(change func(*ready.Search)) {
	c.mu.Lock()
	met := c.search.Met
	change(&c.search)
	graceBegins := !c.search.Synced && !c.search.Met.Equal(met)
	c.mu.Unlock()
	if graceBegins {
		c.reassessAfter(ready.RejoinGrace)
	}
	c.view.Reassess()
}

func (c *Cluster) reassessAfter(wait time.Duration) { c.after(wait, func() { c.view.Reassess() }) }

// noteMet records the time of the first exchange of state with a member.
func noteMet(s *ready.Search) {
	if s.Met.IsZero() {
		s.Met = time.Now()
	}
}

// synced reports whether the search for members is complete. It is called for each assessment of
// the view. Once the result is true, it stays true.
//
// The rule is in view/ready/ready.go.
func (c *Cluster) synced() bool {
	s := c.Search()
	if s.Withheld { // the store causes an assessment when it has decided, and find waits for that
		wake(c.replanned)
	}
	if s.Synced || !s.Complete(time.Now()) {
		return s.Synced
	}

	if s.Met.IsZero() && !s.WaitUntil.IsZero() {
		c.log.Warn("no member known before the restart responds; DNS now answers without these members",
			"members", len(c.saved()))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.search.Synced = true
	return true
}

// Found ends the search, because the operator has declared that there are no other members.
func (c *Cluster) Found() {
	c.adoptSite(c.view.Datacenter())
	c.updateSearch(func(s *ready.Search) { s.Synced = true })
}

// exchanged is called after an exchange of state, when its members are in the view. A peer that
// has just returned from a leave is listed as leaving until it refutes that, and no exchange follows.
func (c *Cluster) exchanged() {
	peer := func(m *view.Member) bool { return isLive(m) && m.Name != c.cfg.NodeName }
	if c.Search().Met.IsZero() && slices.ContainsFunc(c.view.Roster().Members, peer) {
		c.updateSearch(noteMet)
	}
}
