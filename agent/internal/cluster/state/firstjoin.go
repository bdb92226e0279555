package state

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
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

// joinTime is the time of the first exchange.
type joinTime struct {
	at     time.Time // of its Step
	wall   uint64    // in Unix milliseconds
	millis uint64    // on the clock of stamps; 0 until a peer that has had events reports that clock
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

// skipOldEvents decides whether to ignore the user events from before an exchange of state. pp is
// the state of the peer. Its events are always skipped if requested is set.
//
// With Config.SkipOldEvents, the first exchange of a run can also skip them, so that a new host does
// not run old deployments. That does not apply if the user has asked for a replay.
func (s *State) skipOldEvents(pp *wire.PushPull, requested bool) {
	firstExchange := !s.clocks.synced
	switch {
	case s.cfg.SkipOldEvents && firstExchange && !s.firstJoin.replay:
		s.skipAtFirstExchange(pp, requested)
	case requested:
		s.skipEventsOfPeer(pp)
	}
}

// skipEventsBefore ignores all user events before a time, also those that the last run has missed.
func (s *State) skipEventsBefore(t lamport.Time) {
	s.events.min = max(s.events.min, t)
	upTo := max(t, 1) - 1
	s.history.Cover(event.Coverage{UpTo: upTo, Unlisted: upTo})
}

// noteSkipped records an event that this agent ignores, so that no older one of its name runs.
func (s *State) noteSkipped(m *wire.UserEvent) {
	if position := positionOf(m); position.Stamp.IsSet() {
		s.history.Add(event.HashName(m.Name), position)
	}
}

// reportSkippedEvents lets later runs ignore the same events.
func (s *State) reportSkippedEvents() {
	history := s.history.Clone()
	history.Cover(event.Coverage{Stamp: s.sharedStamp()})
	s.emit(EventsSkipped{UpTo: max(s.events.min, 1) - 1, History: history})
}

// skipAtFirstExchange skips the events from before this agent joined. An agent that returns to the
// cluster of its previous run must get the events that it has missed, so it skips them only if
// requested is set.
func (s *State) skipAtFirstExchange(pp *wire.PushPull, requested bool) {
	moved := s.movedToOtherStore(pp)
	wantsMissedEvents := !requested && !moved && s.resumesPreviousRun(pp)

	s.skipHandledBeforeLeave(pp)
	if wantsMissedEvents {
		return
	}
	s.skipEventsOfPeer(pp)

	// The peer's Lamport clock may be behind that of the cluster: the peer may have seen no events
	// yet, or may have moved here together with this host. Then also skip by wall-clock time.
	peerHasNoEvents := pp.EventLTime <= 1
	if peerHasNoEvents || moved {
		s.joinTime = &joinTime{at: s.now, wall: s.wallMillis()}
	}
}

// skipHandledBeforeLeave is for an agent that has left a cluster, and meets a peer that still lists
// it. It skips the events that the agent handled before its leave, even if the peer lacks them.
func (s *State) skipHandledBeforeLeave(pp *wire.PushPull) {
	lastHandled := s.firstJoin.previousRun.EventBeforeLeave
	if lastHandled == 0 || !s.listedIn(pp) {
		return
	}
	if plausible := s.witness(&s.clocks.event, lastHandled); plausible {
		s.skipEventsBefore(successor(lastHandled))
	}
}

// skipEventsOfPeer skips all events before the peer's clock. If that clock was rejected as
// implausible, the local clock is still behind it, and is the limit instead.
func (s *State) skipEventsOfPeer(pp *wire.PushPull) {
	firstNew := min(pp.EventLTime, s.clocks.event.Time())
	s.skipEventsBefore(max(firstNew, s.events.min))
	if !pp.Stamp.IsSet() && firstNew > 0 { // the peer has dropped their stamps
		s.stamps.witness(s.now, lamport.Stamp{After: firstNew - 1})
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
	if s.joinTime == nil || !s.joinTime.isAfter(m) {
		return false
	}

	if m.LTime < s.events.min {
		return true // it is ignored already
	}
	if plausible := s.witness(&s.clocks.event, m.LTime); plausible {
		s.skipEventsBefore(successor(m.LTime))
		s.stamps.witness(s.now, positionOf(m).Stamp)
		s.witnessUnstamped(m)
		s.noteSkipped(m)
		s.reportSkippedEvents()
	}
	return true
}

// isAfter reports whether an event was sent before the join. The wall clock of either host may be
// wrong, so the time that has passed on the clock of stamps can contradict them.
func (j *joinTime) isAfter(m *wire.UserEvent) bool {
	byWallClocks := m.Sent != 0 && m.Sent < j.wall
	contradicted := j.millis != 0 && m.Stamp.Millis >= j.millis
	return byWallClocks && !contradicted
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
	return s.inPreviousCluster(pp)
}

// inPreviousCluster reports whether the peer with the state pp is in the cluster of this agent's
// previous run. It judges by the members that the previous run has saved.
func (s *State) inPreviousCluster(pp *wire.PushPull) bool {
	saved := s.firstJoin.previousRun.Members

	// Count the saved members that the peer knows, and those that are alive at their old address.
	knownToPeer := 0
	stillAlive := 0
	for name, addr := range saved {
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
	if listsThisAgent && 2*knownToPeer >= len(saved) {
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
