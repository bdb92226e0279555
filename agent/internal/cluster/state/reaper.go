package state

import (
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
)

// reap forgets members that have been gone long enough, and intents about members that never joined
// (reference 2.8). It also expires tombstones, absent members and received queries.
func (s *State) reap() {
	// forget changes the list, so iterate over a copy.
	for _, pub := range slices.Clone(s.members.gone) {
		retention := s.cfg.TombstoneTimeout
		if pub.Status == view.StatusFailed {
			retention = s.cfg.ReconnectTimeout
		}
		m := s.members.byName[pub.Name]
		if pub.Name == s.name || s.now.Sub(m.leaveTime) <= retention {
			continue
		}
		s.logf(hclog.Info, "EventMemberReap: %s", pub.Name)
		s.forget(m)
	}

	for name, in := range s.intents {
		if s.now.Sub(in.heard) > s.cfg.RecentIntentTimeout {
			delete(s.intents, name)
		}
	}

	s.expireTombstones()
	s.expireAbsent()
	s.dropOverdue()
}

// stuckAfter is the maximum time for a leave. Normally it takes seconds.
const stuckAfter = time.Minute

// askLeaving sends members that have been leaving for too long a leave intent, which a live member
// refutes. If a leave and a join cross, some agents may show a live member as leaving. Push/pulls
// do not repair that, because they do not distinguish leaving from alive.
func (s *State) askLeaving() {
	if s.members.counts.Leaving == 0 {
		return
	}
	for _, pub := range s.members.sorted {
		if pub.Status != view.StatusLeaving || pub.Name == s.name {
			continue
		}
		leavingFor := s.now.Sub(s.members.byName[pub.Name].leavingSince)
		if leavingFor >= stuckAfter {
			s.askForRefutation(pub.AddrPort(), pub.Name)
		}
	}
}

// askForRefutation sends a leave intent to the member itself only. If it is alive, it refutes the
// intent to all members.
func (s *State) askForRefutation(addr netip.AddrPort, name string) {
	msg := &wire.Leave{LTime: s.clocks.member.Time(), Node: name}
	s.clocks.member.Increment()
	s.emit(Send{To: addr, Node: name, Msg: wire.Encode(msg)})
}

// reconnect tries one failed member. The probability grows with the share of failed members, so
// that the agents of a large cluster do not all contact the same few (reference 2.8).
func (s *State) reconnect() {
	c := s.members.counts
	if c.Failed == 0 {
		return
	}

	alive := max(c.Total()-c.Failed-c.Left, 1)
	probability := float64(c.Failed) / float64(alive)
	if s.rand.Float64() > probability {
		s.logf(hclog.Debug, "forgoing reconnect for random throttling")
		return
	}

	// Choose a random failed member. The list also has those that left.
	pick := s.rand.IntN(c.Failed)
	for _, m := range s.members.gone {
		if m.Status != view.StatusFailed {
			continue
		}
		if pick == 0 {
			addr := netip.AddrPortFrom(m.Addr.Unmap(), m.Port)
			s.logf(hclog.Info, "attempting reconnect to %s %s", m.Name, addr)
			s.emit(Reconnect{Name: m.Name, Addr: addr})
			return
		}
		pick--
	}
}
