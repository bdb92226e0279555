package state

import (
	"time"

	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// gapPatience is how long a Lamport time without a user event counts as missing. Some gaps never
// fill, as when no member has the event any more.
const gapPatience = 3 * time.Second

// gaps follows the Lamport times of which this agent has no user event yet.
type gaps struct {
	first   lamport.Time // each earlier time has an event, or is given up
	noticed time.Time    // when the gap at first was noticed; zero if there is none
	clock   lamport.Time // the event clock at that moment; the gaps below it are given up together
}

// firstMissingTime returns the first Lamport time of which this agent still expects a user event.
func (s *State) firstMissingTime() lamport.Time {
	g := &s.events.gaps
	from, to := s.EventTimes()
	if !g.noticed.IsZero() && s.now.Sub(g.noticed) > gapPatience {
		from = max(from, g.clock)
	}

	g.first = max(g.first, from)
	for g.first < to && s.events.slotOf(g.first) != nil {
		g.first++
	}

	switch {
	case g.first >= to:
		g.noticed = time.Time{}
	case g.first >= g.clock: // a new gap
		g.noticed = s.now
		g.clock = to
	}
	return g.first
}
