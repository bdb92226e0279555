package state

import (
	"cmp"
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// LocalState returns this agent's half of a push/pull. Unlike Serf, which sends the whole ring of
// user events, it leaves out empty slots; receivers accept any length (reference 1.5).
func (s *State) LocalState() *wire.PushPull {
	pp := &wire.PushPull{
		LTime:        s.clocks.member.Time(),
		StatusLTimes: make(map[string]lamport.Time, len(s.members.sorted)),
		LeftMembers:  s.leftMembers(),
		EventLTime:   s.clocks.event.Time(),
		Events:       s.events.List(s.clocks.event.Time()),
		QueryLTime:   s.clocks.query.Time(),
		Absent:       slices.Sorted(maps.Keys(s.absent)),
		Disowned:     s.disowned(),
		Joining:      s.looksForCluster(),
		Stamp:        s.sharedStamp(),
	}

	for _, m := range s.members.sorted {
		t := s.members.byName[m.Name].statusTime
		// The peer reads each time as that of a join. So for a leaving member, send a time just before
		// its leave. Serf sends the time of the leave itself, which makes the peer drop the leave
		// intent as a duplicate, and later mark the member as failed.
		if m.Status == view.StatusLeaving && t > 0 {
			t--
		}
		pp.StatusLTimes[m.Name] = t
	}

	// LeftMembers also names pruned members, which are not in the table.
	for _, name := range s.recentlyPruned() {
		pp.StatusLTimes[name] = s.tombstones[name].statusTime
	}
	return pp
}

// looksForCluster reports whether this agent relies on its seeds to learn which cluster it is in.
func (s *State) looksForCluster() bool {
	if s.withheld {
		return true // it has new seeds and may have moved, so it holds back its saved members
	}
	// Its last run ended with a leave, and it has no earlier members to look for.
	return s.cfg.HasSeeds && s.firstJoin.previousRun.Left && len(s.absent) == 0
}

// leftMembers returns the members that a push/pull lists as left.
func (s *State) leftMembers() []string {
	names := make([]string, 0, s.members.counts.Left)
	for _, m := range s.members.gone {
		// Skip members that left and have announced a join since. Listing them would turn the join
		// into a newer leave.
		if m.Status == view.StatusLeft && !s.members.byName[m.Name].rejoined {
			names = append(names, m.Name)
		}
	}
	return append(names, s.recentlyPruned()...)
}

// mergeRemote merges the peer's half of a push/pull (reference 2.5). Nothing in it is passed on,
// because all agents exchange states. With ignoreOld, the peer's user events are not delivered.
func (s *State) mergeRemote(pp *wire.PushPull, ignoreOld bool) {
	if pp == nil {
		return
	}
	s.witnessClocks(Clocks{Member: pp.LTime, Event: pp.EventLTime, Query: pp.QueryLTime})

	left := make(map[string]bool, len(pp.LeftMembers))
	s.mergeLeaves(pp, left)
	s.mergeJoins(pp, left)

	s.skipOldEvents(pp, ignoreOld)
	s.witnessPeerStamp(pp.Stamp)
	s.mergeEvents(pp)
	if s.cfg.SkipOldEvents && (!s.clocks.synced || ignoreOld) {
		s.reportSkippedEvents()
	}

	// A push/pull carries only the events of the last sharedTimes Lamport times. So after its first
	// push/pull, this agent lacks older events even if it ignores none (events.min is 0). Record from
	// which time on it can be expected to have them.
	eventClock := s.clocks.event.Time()
	if !s.clocks.synced && s.events.min == 0 && eventClock > sharedTimes {
		s.events.since = eventClock - sharedTimes
	}

	s.clocks.synced = true
	s.releaseEarly()
}

// mergeLeaves applies a leave intent for each member that the peer lists as left, and adds its
// name to left. The caller creates that set, so that a small one needs no allocation.
func (s *State) mergeLeaves(pp *wire.PushPull, left map[string]bool) {
	for _, name := range pp.LeftMembers {
		if left[name] {
			continue
		}
		left[name] = true
		s.depart(name)

		// A leave counts as one later than the peer's time for the member.
		isNew := s.leaveIntent(name, successor(pp.StatusLTimes[name]), false /* prune */)

		// If this agent saw the member alive, the intent has just marked it as leaving. But the member
		// may have returned since that leave. It can refute the leave only if it hears of it, and merged
		// intents are not gossiped. So ask the member directly, unless quarantine is disabled.
		m, known := s.members.byName[name]
		leaving := known && m.pub.Status == view.StatusLeaving
		if isNew && leaving && s.cfg.Quarantine > 0 {
			s.askForRefutation(m.pub.AddrPort(), name)
		}
	}
}

// mergeJoins applies the peer's time for each member that has not left as a join intent.
func (s *State) mergeJoins(pp *wire.PushPull, left map[string]bool) {
	var changed []string
	for name, t := range pp.StatusLTimes {
		if left[name] {
			continue
		}
		m, known := s.members.byName[name]
		upToDate := known && t <= m.statusTime && t < s.clocks.member.Time()
		if upToDate {
			continue // as for nearly all members
		}
		changed = append(changed, name)
	}

	// The order of a map is random, but equal inputs must have equal effects.
	slices.Sort(changed)
	for _, name := range changed {
		s.joinIntent(name, pp.StatusLTimes[name])
	}
}

// mergeEvents handles the peer's user events in their order.
func (s *State) mergeEvents(pp *wire.PushPull) {
	var events []*wire.UserEvent
	for _, slot := range pp.Events {
		if slot == nil {
			continue
		}
		for i := range slot.Events {
			events = append(events, slot.Events[i].Event(slot.LTime))
		}
	}

	// Beside Serf, the order is not transitive. Begin with that of Lamport times, so that the result
	// does not depend on the peer's ring.
	slices.SortStableFunc(events, func(a, b *wire.UserEvent) int { return cmp.Compare(a.LTime, b.LTime) })
	slices.SortStableFunc(events, func(a, b *wire.UserEvent) int { return positionOf(a).Compare(positionOf(b)) })
	for _, m := range events {
		s.userEvent(m, true /* replayed */)
	}
}
