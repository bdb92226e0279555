package state

import (
	"slices"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
)

// The first exchange of state in a run decides which user events are old, whichever side began it.

// maxEarly limits the user events that wait for the first exchange. Further ones are fetched later.
const maxEarly = 1024

// firstJoin has the facts by which the first exchange decides which user events are old. It is
// cleared after that exchange.
type firstJoin struct {
	stores      []string  // IDs of the saved entries, from Withhold
	previousRun Restore   // what the previous run has saved
	replay      bool      // old events were requested
	early       []Receive // user events that arrived before the first exchange
}

// holdEarly sets a user event aside if it must wait for the first exchange, and reports whether it
// must.
func (s *State) holdEarly(m *wire.UserEvent, raw []byte) bool {
	if !s.cfg.SkipOldEvents || s.clocks.synced {
		return false
	}
	if len(s.firstJoin.early) < maxEarly {
		s.firstJoin.early = append(s.firstJoin.early, Receive{Msg: m, Raw: raw})
	}
	return true
}

// skipOldEvents decides which user events from before an exchange of state are ignored, by raising
// s.events.min. pp is the state of the peer. All its events are skipped if requested is set.
//
// With Config.SkipOldEvents, the first exchange of a run also skips them, so that a new host does
// not run old deployments. The exceptions are a replay, and an agent that returns to the cluster of
// its previous run, which must get the events that it has missed.
func (s *State) skipOldEvents(pp *wire.PushPull, requested bool) {
	skip := requested
	firstExchange := s.cfg.SkipOldEvents && !s.clocks.synced
	if firstExchange && !s.firstJoin.replay {
		moved := s.movedToOtherStore(pp)
		skip = requested || moved || !s.resumesPreviousRun(pp)

		// Normally, events before the peer's Lamport clock are old. That does not work if the peer has
		// seen no events, or if this host has moved to another cluster, because the peer may have
		// moved with it. Then the wall-clock time at which an event was sent decides.
		peerHasNoEvents := pp.EventLTime <= 1
		if moved || (skip && peerHasNoEvents) {
			s.skipSentBefore = s.now
		}

		// If the peer still lists this agent, it is of the cluster that this agent has left. The peer
		// may lack events that this agent handled before that leave, so skip those as well.
		lastHandled := s.firstJoin.previousRun.EventBeforeLeave
		if lastHandled > 0 && s.listedIn(pp) {
			if plausible := s.witness(&s.clocks.event, lastHandled); plausible {
				s.events.min = max(s.events.min, successor(lastHandled))
			}
		}
	}

	if skip {
		// Skip all events before the peer's clock. The local clock has already caught up with it,
		// unless the peer's clock was rejected as implausible. The local clock is then the limit.
		firstNew := min(pp.EventLTime, s.clocks.event.Time())
		s.events.min = max(s.events.min, firstNew)
	}

	// Report the decision, so that later runs ignore the same events.
	if s.cfg.SkipOldEvents && (firstExchange || skip) {
		s.emit(EventsSkipped{UpTo: max(s.events.min, 1) - 1})
	}
}

// movedToOtherStore reports whether this host has moved to another cluster: it has new seeds, so it
// withholds its saved members, and the peer names only stores that this host does not have.
func (s *State) movedToOtherStore(pp *wire.PushPull) bool {
	if !s.withheld || len(pp.Stores) == 0 {
		return false
	}
	isOwnStore := func(id string) bool { return slices.Contains(s.firstJoin.stores, id) }
	return !slices.ContainsFunc(pp.Stores, isOwnStore)
}

// skipIfSentBeforeJoin skips a missed event that was sent before the first exchange, and all events up to its
// Lamport time. It reports whether the event is skipped.
//
// Lamport times cannot show the age of an event if the first peer had no events, as when new hosts
// meet each other before their seeds. So the clocks of the hosts decide, but only until this agent
// has accepted an event, and never about one that arrives in time.
func (s *State) skipIfSentBeforeJoin(m *wire.UserEvent) bool {
	if m.Sent == 0 || s.skipSentBefore.IsZero() {
		return false
	}
	cutoff := uint64(max(s.skipSentBefore.UnixMilli(), 0))
	if m.Sent >= cutoff {
		return false
	}

	if m.LTime < s.events.min {
		return true // it is ignored already
	}
	if plausible := s.witness(&s.clocks.event, m.LTime); plausible {
		s.events.min = successor(m.LTime)
		s.emit(EventsSkipped{UpTo: m.LTime})
	}
	return true
}

// resumesPreviousRun reports whether this agent returns to the cluster of its previous run, and that run has
// recorded which events it saw. pp is the state of the peer, whose live members are in the member
// list already.
func (s *State) resumesPreviousRun(pp *wire.PushPull) bool {
	last := s.firstJoin.previousRun
	if !last.Joined && last.Event == 0 {
		return false // the previous run has recorded no event clock
	}

	// If the peer knows a newer join or leave of this agent than the snapshot does, a later run did
	// not write the snapshot, as after a rollback. The saved event clock is then out of date. The rule
	// covers only the snapshot that the agent keeps without a configured path (Private). It does not
	// apply if the saved run ended with a leave, which is itself such a newer intent.
	peerHasNewerIntent := pp.StatusLTimes[s.name] > last.Member
	if last.Private && !last.Left && peerHasNewerIntent {
		return false
	}

	// Count the saved members that the peer knows, and those that are alive at their old address.
	knownToPeer := 0
	stillAlive := 0
	for name, addr := range last.Members {
		if _, listed := pp.StatusLTimes[name]; listed || slices.Contains(pp.Absent, name) {
			knownToPeer++
		}
		if m, ok := s.members.byName[name]; ok && m.pub.Status == view.StatusAlive && m.pub.AddrPort() == addr {
			stillAlive++
		}
	}

	// The peer may list this host from an earlier run, although its last run was in another
	// cluster. So the peer must also know at least half of the saved members.
	_, listsThisAgent := pp.StatusLTimes[s.name]
	if listsThisAgent && 2*knownToPeer >= len(last.Members) {
		return true
	}

	// Otherwise most of the other live members must be saved ones. A few are not enough, because
	// they may have moved to this cluster before this host.
	othersAlive := s.members.counts.Alive - 1
	return 2*stillAlive > othersAlive
}

// releaseEarly handles the events that have waited for the first exchange, and clears s.firstJoin.
func (s *State) releaseEarly() {
	early := s.firstJoin.early
	s.firstJoin = firstJoin{}
	for _, in := range early {
		s.receive(in.Msg, in.Raw)
	}
}
