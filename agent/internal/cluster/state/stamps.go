package state

import (
	"time"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// noEvents is the time that a stampClock shows before the first event. It is not 0, which would mean
// that the agent knows no stamps.
const noEvents = 1

// stampClock is the hybrid clock of lamport.Stamp, without the wall clock. Only events set it, so a
// wrong clock on a host that sends none changes nothing.
//
// It runs on from the highest stamp. If it stood still, then one event from a clock that is years
// ahead would give all later events the same stamp, and Lamport times would decide again.
type stampClock struct {
	highest lamport.Stamp
	at      time.Time // when the clock showed highest.Millis
}

// read returns a stamp that covers all that the clock has witnessed.
func (c *stampClock) read(now time.Time) lamport.Stamp {
	stamp := c.highest
	if stamp.Millis <= noEvents {
		stamp.Millis = noEvents
	} else {
		stamp.Millis = min(stamp.Millis+elapsedMillis(c.at, now), lamport.MaxMillis)
	}
	return stamp
}

// witness advances the clock to a stamp.
func (c *stampClock) witness(now time.Time, stamp lamport.Stamp) {
	c.highest.After = max(c.highest.After, stamp.After)
	if stamp.Millis > c.read(now).Millis {
		c.highest.Millis = stamp.Millis
		c.at = now
	}
}

// elapsedMillis returns how far a stampClock advances between two times. It runs a thousandth slow:
// members adopt the highest reading, so the fastest oscillator would otherwise pull all of them ever
// further ahead of their wall clocks.
func elapsedMillis(from, to time.Time) uint64 {
	elapsed := max(to.Sub(from), 0)
	return uint64((elapsed - elapsed/1000).Milliseconds())
}

// sharedStamp returns the reading that peers get with the Lamport clocks.
func (s *State) sharedStamp() lamport.Stamp {
	if !s.cfg.StampEvents {
		return lamport.Stamp{}
	}
	return s.stamps.read(s.now)
}

// witnessPeerStamp advances the clock to the sharedStamp of a peer.
func (s *State) witnessPeerStamp(stamp lamport.Stamp) {
	stamp = stamp.Within(s.clocks.event.Time())
	s.stamps.witness(s.now, stamp)

	if join := s.joinTime; join != nil && stamp.Millis > noEvents {
		sinceJoin := min(elapsedMillis(join.at, s.now), stamp.Millis)
		join.millis = max(join.millis, stamp.Millis-sinceJoin)
	}
}

// witnessUnstamped puts the later events of this agent after an event, if that has no stamp.
func (s *State) witnessUnstamped(m *wire.UserEvent) {
	if !m.Stamp.IsSet() {
		s.stamps.witness(s.now, lamport.Stamp{After: m.LTime})
	}
}

// nextStamp returns the stamp for an event of this agent. wall is the wall clock.
func (s *State) nextStamp(wall uint64) lamport.Stamp {
	return s.stamps.read(s.now).Merge(lamport.Stamp{Millis: min(wall, lamport.MaxMillis)})
}

func positionOf(m *wire.UserEvent) event.Position {
	return event.Position{LTime: m.LTime, Stamp: m.Stamp.Within(m.LTime), Sent: m.Sent}
}
