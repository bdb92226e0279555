package state

import (
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// maxIntents limits the intents about unknown members, which anyone can invent. Further ones are
// dropped.
const maxIntents = 16384

// intent is the newest join or leave intent for a member that memberlist has not reported yet
// (reference 2.4). Intents often arrive before memberlist's own messages.
type intent struct {
	leave bool // false for a join
	time  lamport.Time
	heard time.Time // when it arrived
}

// rememberIntent stores an intent about an unknown member, and reports whether it did. It drops an intent
// that is not newer than the stored one, or for which there is no room.
func (s *State) rememberIntent(name string, in intent) bool {
	old, known := s.intents[name]
	if known && in.time <= old.time {
		return false
	}
	if !known && len(s.intents) >= maxIntents {
		s.count("serf.intents.dropped", "")
		return false
	}
	in.heard = s.now
	s.intents[name] = in
	return true
}

// applyIntent applies an intent that arrived before the member.
func (s *State) applyIntent(m *member) {
	in, ok := s.intents[m.pub.Name]
	if !ok {
		return
	}
	delete(s.intents, m.pub.Name)
	m.statusTime = in.time
	if in.leave {
		s.startLeaving(m)
		// The leave may be from an earlier run, and the member must hear of it to refute it.
		if s.cfg.Quarantine > 0 {
			s.askForRefutation(m.pub.AddrPort(), m.pub.Name)
		}
	}
}

func (s *State) startLeaving(m *member) {
	m.leavingSince = s.now
	s.members.setStatus(m, view.StatusLeaving)
}

// joinIntent handles the announcement that a member has joined at the Lamport time t. It reports
// whether the intent is new, and so must be passed on (reference 2.4).
func (s *State) joinIntent(name string, t lamport.Time) bool {
	if plausible := s.witness(&s.clocks.member, t); !plausible {
		return false
	}

	m, known := s.members.byName[name]
	if !known {
		if tomb, ok := s.tombstones[name]; ok && t <= tomb.statusTime {
			return false // the member has left after this join, and was removed
		}

		// Keep the intent until memberlist reports the member. If memberlist has already reported a
		// member that had left, that member waits in quarantine for proof of its return. A new enough
		// join is that proof.
		isNew := s.rememberIntent(name, intent{time: t})
		if !s.needsProof(name) {
			s.endQuarantine(name)
		}
		return isNew
	}

	if t <= m.statusTime {
		return false
	}
	m.statusTime = t
	switch m.pub.Status {
	case view.StatusLeaving:
		// The member refutes its leave.
		s.members.setStatus(m, view.StatusAlive)
		delete(s.prunes, name)
	case view.StatusLeft:
		// The member is back. It becomes alive once memberlist has reported it, too.
		m.rejoined = true
		s.endQuarantine(name)
	}
	return true
}

// leaveIntent handles the announcement that a member leaves at the Lamport time t. It comes from the
// member or from a force-leave. With prune, the member is also removed from the list. leaveIntent
// reports whether to pass the intent on (reference 2.4).
func (s *State) leaveIntent(name string, t lamport.Time, prune bool) bool {
	if plausible := s.witness(&s.clocks.member, t); !plausible {
		return false
	}

	m, known := s.members.byName[name]
	if !known {
		isNew := s.rememberIntent(name, intent{leave: true, time: t})
		if isNew && prune {
			s.depart(name)
		}
		return isNew
	}

	// If this agent is said to leave but does not, it refutes that with a newer join. Unlike Serf,
	// it also refutes a leave with the same time as its join, because members that received the
	// leave first have dropped the join.
	falseClaim := name == s.name && s.phase == PhaseAlive
	if falseClaim && t >= m.statusTime && t > 0 {
		s.logf(hclog.Debug, "Refuting an older leave intent")
		s.announceJoin()
		return false
	}

	if t <= m.statusTime {
		return false
	}
	// The time must advance even if the status does not change. Otherwise two agents would pass the
	// intent back and forth forever.
	m.statusTime = t
	switch m.pub.Status {
	case view.StatusAlive:
		s.startLeaving(m)
	case view.StatusLeft:
		m.rejoined = false // this leave cancels a join that was announced before it
	case view.StatusFailed:
		// memberlist has reported the member as gone already, so the leave is complete at once.
		m.rejoined = false
		s.members.setStatus(m, view.StatusLeft)
		s.logf(hclog.Info, "EventMemberLeave (forced): %s %s", name, m.pub.Addr.Unmap())
		s.emitMember(event.TypeMemberLeave, m)
	}

	if prune && name != s.name {
		s.prune(m)
	}
	return true
}

// depart ends the search for a member that is not in the list, because it has left.
func (s *State) depart(name string) {
	if addr, absent := s.absent[name]; absent {
		delete(s.absent, name)
		s.emit(Departed{Name: name, Addr: addr})
	}
}

// announceJoin sends a join intent for this agent that is newer than all known ones.
func (s *State) announceJoin() {
	t := s.clocks.member.Time()
	s.joinIntent(s.name, t)
	msg := &wire.Join{LTime: t, Node: s.name}
	s.emit(Broadcast{Queue: QueueIntent, Msg: wire.Encode(msg), Intent: msg})
}

func (s *State) joined() error {
	if s.phase != PhaseAlive {
		return ErrNotAlive
	}
	s.announceJoin()
	return nil
}

func (s *State) leaveBegin() error {
	switch s.phase {
	case PhaseLeaving:
		return ErrLeaving
	case PhaseLeft:
		return ErrLeft
	case PhaseShutdown:
		return ErrShutdown
	}

	s.phase = PhaseLeaving
	s.declareLeave(s.name, false /* prune */)
	return nil
}

// declareLeave applies a new leave intent for a member, and sends it if other members are alive.
// With prune, the member is also removed from the lists.
func (s *State) declareLeave(name string, prune bool) {
	msg := &wire.Leave{LTime: s.clocks.member.Time(), Node: name, Prune: prune}
	s.clocks.member.Increment()

	// Check this first, because the intent may be about the only other live member.
	othersAlive := s.othersAlive()
	s.leaveIntent(name, msg.LTime, prune)
	if othersAlive {
		s.emit(Broadcast{Queue: QueueIntent, Msg: wire.Encode(msg), Intent: msg, Notify: true})
	}
}

// prune forgets a member that is gone. A leaving member is forgotten after it has gone and
// PruneDelay is over (reference 2.8). A member that turns out to be alive is kept.
func (s *State) prune(m *member) {
	if m.pub.Status == view.StatusLeaving {
		if _, pending := s.prunes[m.pub.Name]; !pending {
			s.prunes[m.pub.Name] = s.now.Add(s.cfg.PruneDelay)
		}
		return
	}
	s.logf(hclog.Info, "EventMemberReap (forced): %s %s", m.pub.Name, m.pub.Addr.Unmap())
	s.forget(m)
}

// prunePending prunes the members whose time has come.
func (s *State) prunePending() {
	if len(s.prunes) == 0 {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(s.prunes)) {
		m, known := s.members.byName[name]
		switch {
		case !known:
			delete(s.prunes, name)
		case s.now.Before(s.prunes[name]), m.pub.Status == view.StatusLeaving:
			// Not due yet, or memberlist still sees the member alive. nodeLeave calls this function
			// again.
		default:
			delete(s.prunes, name)
			s.prune(m)
		}
	}
}

// forget deletes a member.
func (s *State) forget(m *member) {
	s.addTombstone(m)
	s.rememberAbsent(m.pub)
	s.members.remove(m)
	delete(s.prunes, m.pub.Name)
	s.emitMember(event.TypeMemberReap, m)
	s.emit(Reaped{Name: m.pub.Name})
}
