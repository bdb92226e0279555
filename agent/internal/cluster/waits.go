package cluster

import (
	"cmp"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
)

// addWaits adds what the membership waits for to an assessment.
func (c *Cluster) addWaits(members []*view.Member, confidence *view.Confidence) {
	p, now := c.progress(), time.Now()
	if p.withheld {
		wake(c.replanned)
	}
	if !confidence.Synced {
		confidence.Await(p.missing(now))
	}
	switch {
	case confidence.Remaining:
	case confidence.Isolated:
		confidence.Await(view.WaitMajority, cmp.Or(confidence.Evidence, "most members do not answer"))
	case p.resumed() && !p.met() && c.saved().mayBeBack(now, members):
		confidence.Await(view.WaitMajority, "no member has answered since its start; if they are gone for good, remove them with 'gossip force-leave NAME'")
	}
}

// mayBeBack reports whether the last member that a survivor has lost may have returned while the survivor
// was down. That ends rejoinLimit after the loss, or when the member is removed. As in package trust,
// one of two hosts is never isolated.
func (l savedMembers) mayBeBack(now time.Time, members []*view.Member) bool {
	l = slices.DeleteFunc(slices.Clone(l), func(m savedMember) bool { return m.status == view.StatusLeft })
	if len(l) < 2 {
		return false
	}
	last := slices.MaxFunc(l, func(a, b savedMember) int { return a.lost.Compare(b.lost) })
	failed := slices.ContainsFunc(members, func(m *view.Member) bool { return m.Name == last.name && m.Status == view.StatusFailed })
	return failed && now.Sub(last.lost) < rejoinLimit
}

// Joining reports whether members that appear are found by this agent, so that it needs their entries.
func (c *Cluster) Joining() bool { return c.progress().isJoining(time.Now()) }
