package state

import (
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
)

// The first exchange of state in a run decides which user events are old, whichever side began it.

// maxEarly limits the user events that wait for the first exchange. Further ones are fetched later.
const maxEarly = 1024

// firstJoin is what the decision needs.
type firstJoin struct {
	last   Restore
	replay bool      // old events were requested
	early  []Receive // user events that arrived before the first exchange
}

// holdEarly reports whether a user event must wait for the first exchange.
func (s *State) holdEarly(m *wire.UserEvent, raw []byte) bool {
	if !s.cfg.SkipOldEvents || s.clocks.synced {
		return false
	}
	if len(s.first.early) < maxEarly {
		s.first.early = append(s.first.early, Receive{Msg: m, Raw: raw})
	}
	return true
}

// skipOldEvents ignores the user events before an exchange, if requested or if it is a first join.
func (s *State) skipOldEvents(pp *wire.PushPull, requested bool) {
	first := s.cfg.SkipOldEvents && !s.clocks.synced
	if first && !s.first.replay {
		requested = requested || !s.resumes(pp)
		// The peer may lack events that this agent handled before it left.
		if t := s.first.last.EventBeforeLeave; t > 0 && s.listedIn(pp) && s.witness(&s.clocks.event, t) {
			s.events.min = max(s.events.min, successor(t))
		}
	}
	if requested {
		s.events.min = max(s.events.min, min(pp.EventLTime, s.clocks.event.Time()))
	}
	if s.cfg.SkipOldEvents && (first || requested) {
		s.emit(EventsSkipped{UpTo: max(s.events.min, 1) - 1})
	}
}

// resumes reports whether the previous run has recorded which events of the peer's cluster it saw.
// The peer's live members are in the list already.
func (s *State) resumes(pp *wire.PushPull) bool {
	last := s.first.last
	if !last.Joined && last.Event == 0 {
		return false
	}
	// A newer intent comes from a run that did not write the snapshot, as after a rollback.
	if last.Private && !last.Left && pp.StatusLTimes[s.name] > last.Member {
		return false
	}
	for name, addr := range last.Members {
		if m, ok := s.members.byName[name]; ok && m.pub.Status == view.StatusAlive && m.pub.AddrPort() == addr {
			return true
		}
	}
	return s.listedIn(pp)
}

// releaseEarly handles the events that have waited.
func (s *State) releaseEarly() {
	early := s.first.early
	s.first = firstJoin{}
	for _, in := range early {
		s.receive(in.Msg, in.Raw)
	}
}
