package state

import (
	"slices"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
)

// The first exchange of state in a run decides which user events are old, whichever side began it.

// maxEarly limits the user events that wait for the first exchange. Further ones are fetched later.
const maxEarly = 1024

// firstJoin is what the decision needs.
type firstJoin struct {
	stores []string // see Withhold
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
		// With new seeds, the first peer may have moved here together with this host.
		moved := s.withheld && len(pp.Stores) > 0 && !slices.ContainsFunc(pp.Stores, func(id string) bool { return slices.Contains(s.first.stores, id) })
		requested = requested || moved || !s.resumes(pp)
		if requested && pp.EventLTime <= 1 || moved {
			s.blankSince = s.now
		}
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

// predates skips a missed event that was sent before the first exchange. Lamport times cannot show
// that if the peer had no events, as when new hosts meet each other before their seeds. The clocks of
// the hosts decide only until this agent has accepted an event, and never about one that arrives in time.
func (s *State) predates(m *wire.UserEvent) bool {
	if m.Sent == 0 || s.blankSince.IsZero() || m.Sent >= uint64(max(s.blankSince.UnixMilli(), 0)) {
		return false
	}
	if m.LTime >= s.events.min && s.witness(&s.clocks.event, m.LTime) {
		s.events.min = successor(m.LTime)
		s.emit(EventsSkipped{UpTo: m.LTime})
	}
	return true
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
	remembered := 0
	common := 0
	for name, addr := range last.Members {
		if _, listed := pp.StatusLTimes[name]; listed || slices.Contains(pp.Absent, name) {
			common++
		}
		if m, ok := s.members.byName[name]; ok && m.pub.Status == view.StatusAlive && m.pub.AddrPort() == addr {
			remembered++
		}
	}
	// A few remembered members may have moved to this cluster before this host, and miss it there.
	// And the peer may list this host from an earlier run, although its last one was in another cluster.
	_, listed := pp.StatusLTimes[s.name]
	return listed && 2*common >= len(last.Members) || 2*remembered > s.members.counts.Alive-1
}

// releaseEarly handles the events that have waited.
func (s *State) releaseEarly() {
	early := s.first.early
	s.first = firstJoin{}
	for _, in := range early {
		s.receive(in.Msg, in.Raw)
	}
}
