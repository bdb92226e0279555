package state

import (
	"cmp"
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// LocalState returns this agent's half of a push/pull. Unlike Serf, which sends the whole ring, it
// leaves out empty slots; receivers accept any length (reference 1.5).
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
		Joining:      s.withheld || s.cfg.HasSeeds && s.first.last.Left && len(s.absent) == 0,
	}
	for _, m := range s.members.sorted {
		t := s.members.byName[m.Name].statusTime
		// The peer reads each time as that of a join. With the time of the leave, as Serf sends it, the
		// peer would drop the leave intent as a duplicate, and then mark the member as failed.
		if m.Status == view.StatusLeaving && t > 0 {
			t--
		}
		pp.StatusLTimes[m.Name] = t
	}
	for _, name := range s.recentlyPruned() {
		pp.StatusLTimes[name] = s.tombstones[name].statusTime
	}
	return pp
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

// mergeRemote handles the peer's half (reference 2.5). Nothing in it is passed on, because all
// agents exchange states.
func (s *State) mergeRemote(pp *wire.PushPull, ignoreOld bool) {
	if pp == nil {
		return
	}
	s.witnessClocks(Clocks{Member: pp.LTime, Event: pp.EventLTime, Query: pp.QueryLTime})

	// Members that left come first. A leave counts as one later than the peer's time for the
	// member.
	left := make(map[string]bool, len(pp.LeftMembers))
	for _, name := range pp.LeftMembers {
		if !left[name] {
			left[name] = true
			s.depart(name)
			news := s.leaveIntent(name, successor(pp.StatusLTimes[name]), false)
			// The member may have returned. It must hear of this leave, which is not passed on, to refute it.
			if m := s.members.byName[name]; news && s.cfg.Quarantine > 0 && m != nil && m.pub.Status == view.StatusLeaving {
				s.askForRefutation(m.pub.AddrPort(), name)
			}
		}
	}
	// Then the others, sorted, because the order of a map is random.
	var strangers []string
	for name, t := range pp.StatusLTimes {
		if left[name] {
			continue
		}
		if m, known := s.members.byName[name]; known && t <= m.statusTime && t < s.clocks.member.Time() {
			continue // nothing to learn, as for nearly all of them
		}
		strangers = append(strangers, name)
	}
	slices.Sort(strangers)
	for _, name := range strangers {
		s.joinIntent(name, pp.StatusLTimes[name])
	}

	s.skipOldEvents(pp, ignoreOld)
	slots := slices.DeleteFunc(slices.Clone(pp.Events), func(slot *wire.EventSlot) bool { return slot == nil })
	slices.SortStableFunc(slots, func(a, b *wire.EventSlot) int { return cmp.Compare(a.LTime, b.LTime) })
	for _, slot := range slots {
		for _, e := range slot.Events {
			s.userEvent(&wire.UserEvent{
				LTime:    slot.LTime,
				Name:     e.Name,
				Payload:  e.Payload,
				Coalesce: e.Coalesce,
				Sent:     e.Sent,
			}, true)
		}
	}
	if now := s.clocks.event.Time(); !s.clocks.synced && s.events.min == 0 && now > sharedTimes {
		s.events.since = now - sharedTimes
	}
	s.clocks.synced = true
	s.releaseEarly()
}
