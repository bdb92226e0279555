package state

import (
	"maps"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// maxJump is how far one message can advance a clock: a million actions a second for over an hour.
// A larger jump is an error or an attack, and would move the clock to its end, where all new
// messages look old. Such a message is dropped. The clock advances by maxJump, so that an agent
// that was wrong still catches up.
const maxJump = 1 << 32

// maxTrusted is the largest time that the first push/pull can set. A new agent knows nothing and
// accepts the cluster's times, except those close to the end of the clock.
const maxTrusted = 1 << 63

// Clocks are the values of the three Lamport clocks, which the next local action of each kind gets.
type Clocks struct{ Member, Event, Query lamport.Time }

type clocks struct {
	member, event, query lamport.Clock
	synced               bool // a push/pull has been merged
}

func newClocks() clocks {
	var c clocks
	c.member.Increment()
	c.event.Increment()
	c.query.Increment()
	return c
}

// Clocks returns the Lamport clocks.
func (s *State) Clocks() Clocks {
	return Clocks{Member: s.clocks.member.Time(), Event: s.clocks.event.Time(), Query: s.clocks.query.Time()}
}

// restore advances the clocks past those of the previous run (reference 2.1, 2.14).
func (s *State) restore(in Restore) {
	s.firstJoin.previousRun = in
	maps.Copy(s.absent, in.Members)
	s.clocks.member.Witness(in.Member)
	s.clocks.event.Witness(in.Event)
	s.clocks.query.Witness(in.Query)
	if in.Event > 0 {
		s.events.min = max(s.events.min, successor(in.Event))
	}
	if in.Query > 0 {
		s.queries.min = max(s.queries.min, successor(in.Query))
	}

	s.history = in.History.Clone()
	s.history.Complete(in.Event)
	s.stamps.witness(s.now, s.history.Stamp.Within(s.clocks.event.Time()))
}

// witness advances the clock past t and reports whether t is plausible. If it is not, the clock
// advances only by maxJump, and the caller must drop the message.
func (s *State) witness(c *lamport.Clock, t lamport.Time) bool {
	limit := c.Time() + maxJump
	if limit < c.Time() { // the sum has overflowed
		limit = ^lamport.Time(0)
	}
	if t > limit {
		c.Witness(limit)
		s.count("serf.clock.implausible", "")
		s.logf(hclog.Warn, "dropped a message whose Lamport time %d is implausibly far ahead of this agent's %d",
			t, c.Time())
		return false
	}
	c.Witness(t)
	return true
}

// witnessClocks advances the clocks to those of a peer.
func (s *State) witnessClocks(c Clocks) {
	s.witnessRemote(&s.clocks.member, c.Member)
	s.witnessRemote(&s.clocks.event, c.Event)
	s.witnessRemote(&s.clocks.query, c.Query)
}

// witnessRemote advances a clock to that of a push/pull, which is the peer's next time, not the
// last one used.
func (s *State) witnessRemote(c *lamport.Clock, next lamport.Time) {
	switch {
	case next == 0:
		// The peer has sent no time.
	case !s.clocks.synced && next <= maxTrusted:
		// In its first push/pull, an agent accepts a jump of any size up to maxTrusted.
		c.Witness(next - 1)
	default:
		s.witness(c, next-1)
	}
}

// successor returns t+1 without an overflow.
func successor(t lamport.Time) lamport.Time {
	if t == ^lamport.Time(0) {
		return t
	}
	return t + 1
}
