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
	leave bool
	time  lamport.Time
	heard time.Time
}

// remember stores an intent and reports whether it is newer than the known one.
func (s *State) remember(name string, leave bool, t lamport.Time) bool {
	old, known := s.intents[name]
	if known && t <= old.time {
		return false
	}
	if !known && len(s.intents) >= maxIntents {
		s.count("serf.intents.dropped", "")
		return false
	}
	s.intents[name] = intent{leave, t, s.now}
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
		if s.cfg.Quarantine > 0 { // the leave may be from an earlier run, and the member must hear of it to refute it
			s.askForRefutation(m.pub.AddrPort(), m.pub.Name)
		}
	}
}

func (s *State) startLeaving(m *member) {
	m.leavingSince = s.now
	s.members.setStatus(m, view.StatusLeaving)
}

// joinIntent handles a join intent and reports whether to pass it on (reference 2.4).
func (s *State) joinIntent(name string, t lamport.Time) bool {
	if !s.witness(&s.clocks.member, t) {
		return false
	}
	m, known := s.members.byName[name]
	if !known {
		if g, dead := s.tombstones[name]; dead && t <= g.statusTime {
			return false
		}
		news := s.remember(name, false, t)
		if !s.needsProof(name) {
			s.endQuarantine(name)
		}
		return news
	}
	if t <= m.statusTime {
		return false
	}
	m.statusTime = t
	switch m.pub.Status {
	case view.StatusLeaving:
		s.members.setStatus(m, view.StatusAlive)
		delete(s.prunes, name)
	case view.StatusLeft:
		m.rejoined = true
		s.endQuarantine(name)
	}
	return true
}

// leaveIntent handles a leave intent and reports whether to pass it on (reference 2.4).
func (s *State) leaveIntent(name string, t lamport.Time, prune bool) bool {
	if !s.witness(&s.clocks.member, t) {
		return false
	}
	m, known := s.members.byName[name]
	if !known {
		news := s.remember(name, true, t)
		if news && prune {
			s.depart(name)
		}
		return news
	}
	if name == s.name && s.phase == PhaseAlive && t >= m.statusTime && t > 0 {
		// Serf does not refute a leave intent with the same time as this agent's join. Members that
		// received the leave first dropped the join, so it needs an answer too.
		s.logf(hclog.Debug, "Refuting an older leave intent")
		s.announce()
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
		m.rejoined = false
	case view.StatusFailed:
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

// announce sends a join intent for this agent that is newer than all known ones.
func (s *State) announce() {
	t := s.clocks.member.Time()
	s.joinIntent(s.name, t)
	msg := &wire.Join{LTime: t, Node: s.name}
	s.emit(Broadcast{Queue: QueueIntent, Msg: wire.Encode(msg), Intent: msg})
}

func (s *State) joined() error {
	if s.phase != PhaseAlive {
		return ErrNotAlive
	}
	s.announce()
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
	s.declareLeave(s.name, false)
	return nil
}

// declareLeave creates a leave intent, and sends it if there are other members.
func (s *State) declareLeave(name string, prune bool) {
	msg := &wire.Leave{LTime: s.clocks.member.Time(), Node: name, Prune: prune}
	s.clocks.member.Increment()
	announce := s.othersAlive()
	s.leaveIntent(name, msg.LTime, prune)
	if announce {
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
