package state

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
)

// Addresses and names are reused, and Serf's protocol has no identity of a cluster. So an agent
// recognises its cluster by the members that a peer knows.

// maxAbsent limits the failed members that are remembered after their removal from the list.
const maxAbsent = 1024

// AbsentAge is how long they are remembered. No agent looks for a member for longer.
const AbsentAge = 30 * 24 * time.Hour

// Contact is the state of a peer that was read without merging it.
type Contact struct {
	Addr       netip.AddrPort
	Expected   string         // name of the member that had the address; may be empty
	Recent     bool           // that member was alive a moment ago
	OtherStore bool           // both agents have entries of operators, and no common ID
	Nodes      []Node         // the members that the peer lists as alive, itself included
	State      *wire.PushPull // not nil
}

func (n Node) addrPort() netip.AddrPort { return netip.AddrPortFrom(n.Addr.Unmap(), n.Port) }

// Recognize reports whether a peer belongs to the cluster of this agent.
func (s *State) Recognize(c Contact) bool {
	var knowsPeer, moved bool
	var others, common int
	leftBehind := s.leftBehind(c)
	for _, n := range c.Nodes {
		addr, known := s.addrOf(n.Name)
		switch {
		case n.Name == s.name:
			moved = n.addrPort() != addr
		case n.addrPort() == c.Addr:
			knowsPeer = knowsPeer || known || n.Name == c.Expected
		case known && addr == n.addrPort() && !(leftBehind && s.former[n.Name] == addr):
			others++
			common++
		default:
			others++
		}
	}
	// A member of this name at another address, among unknown members, is another host.
	listed := s.listedIn(c.State) && (!moved || others == 0)
	switch {
	case listed && knowsPeer:
		return true
	case listed && !s.clocks.synced && len(s.absent) == 0 && !s.cfg.HasSeeds:
		return true // this agent has lost its memory in a restart
	case c.Recent && knowsPeer && others > 0 && common == others:
		return true // a live member that has missed the join of this agent, whatever its store is
	case c.OtherStore && others > 0, common < others && slices.Contains(c.State.Disowned, s.name):
		return false
	case others > 0:
		// A few common members may have moved from one cluster to the other.
		return 2*common > others || c.Recent && knowsPeer && common > 0
	}
	return knowsPeer && !c.State.Joining && !s.remembersOnlyStrangers(c.State)
}

// leftBehind reports whether a peer was a member before this host moved, and is none now. Members
// that have moved, too, then prove nothing.
func (s *State) leftBehind(c Contact) bool {
	return slices.ContainsFunc(c.Nodes, func(n Node) bool {
		_, known := s.addrOf(n.Name)
		return !known && n.addrPort() == c.Addr && s.former[n.Name] == c.Addr
	})
}

// disowned returns the members that have stayed in the cluster from which this host has moved.
func (s *State) disowned() (names []string) {
	for _, name := range slices.Sorted(maps.Keys(s.former)) {
		if _, known := s.addrOf(name); !known && !s.withheld && len(names) < maxAbsent {
			names = append(names, name)
		}
	}
	return names
}

// addrOf returns the last address of a member that has not left.
func (s *State) addrOf(name string) (netip.AddrPort, bool) {
	if m, ok := s.members.byName[name]; ok {
		return m.pub.AddrPort(), m.pub.Status != view.StatusLeft || name == s.name
	}
	addr, ok := s.absent[name]
	return addr, ok
}

// listedIn reports whether the sender of a state remembers this agent, in any status.
func (s *State) listedIn(pp *wire.PushPull) bool {
	listed := func(name string) bool {
		_, ok := pp.StatusLTimes[name]
		return ok || slices.Contains(pp.Absent, name)
	}
	return listed(s.name) || slices.ContainsFunc(s.cfg.FormerNames, listed)
}

// remembersOnlyStrangers reports whether a peer without live members has lost members, and this
// agent knows none of them. It may know the peer itself.
func (s *State) remembersOnlyStrangers(pp *wire.PushPull) bool {
	names := slices.AppendSeq(slices.Clone(pp.Absent), maps.Keys(pp.StatusLTimes))
	known := 0
	for _, name := range names {
		_, member := s.members.byName[name]
		if _, absent := s.absent[name]; member || absent {
			known++
		}
	}
	return len(names) > 1 && known <= 1
}

// rememberAbsent keeps the address of a failed member that is removed from the list, in place of
// the oldest if need be.
func (s *State) rememberAbsent(m *view.Member) {
	if m.Status != view.StatusFailed {
		return
	}
	s.removed = slices.DeleteFunc(s.removed, func(name string) bool {
		_, absent := s.absent[name]
		return !absent || name == m.Name
	})
	s.absent[m.Name] = m.AddrPort()
	s.removed = append(s.removed, m.Name)
	delete(s.absentAt, m.Name)
	if len(s.removed) > maxAbsent {
		delete(s.absent, s.removed[0])
		s.removed = s.removed[1:]
	}
}

// expireAbsent forgets old names. An agent that is alone keeps them: it needs them to recognise its cluster.
func (s *State) expireAbsent() {
	maps.DeleteFunc(s.absentAt, func(name string, _ time.Time) bool {
		_, absent := s.absent[name]
		return !absent
	})
	for name := range s.absent {
		if since, seen := s.absentAt[name]; !seen {
			s.absentAt[name] = s.now
		} else if s.now.Sub(since) > AbsentAge && s.members.counts.Alive > 1 {
			delete(s.absent, name)
		}
	}
}

func (s *State) withhold(in Withhold) {
	s.withheld = true
	s.former = in.Members
	s.first.stores = in.Stores
	clear(s.absent)
}

func (s *State) recall(in Recall) {
	if s.withheld {
		s.withheld = false
		s.former = nil
	}
	for name, addr := range in.Members {
		_, member := s.members.byName[name]
		if _, left := s.tombstones[name]; !member && !left {
			s.absent[name] = addr
		}
	}
}

func (s *State) disown(in Disown) {
	s.withheld = false
	s.former = in.Members
	for _, name := range in.Names {
		delete(s.absent, name)
		if m, ok := s.members.byName[name]; ok && m.pub.Restored() {
			s.members.remove(m)
		}
	}
}
