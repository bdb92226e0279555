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

// Recognize reports whether a peer belongs to the cluster of this agent. It compares the members
// that both know. The first rule that applies decides.
func (s *State) Recognize(c Contact) bool {
	// o.others counts the peer's live members, without the peer and this agent. o.common counts those
	// of them that this agent knows at the same address.
	o := s.overlapWith(c)
	peerIsAlone := o.others == 0
	allCommon := o.common == o.others

	// If the peer has further members, and lists this agent's name at another address, it means another
	// host with the same name.
	namesake := o.selfElsewhere && !peerIsAlone
	remembersThisAgent := s.listedIn(c.State) && !namesake

	// This agent has met no member in this run, and has neither saved members nor seeds.
	knowsNoCluster := !s.clocks.synced && len(s.absent) == 0 && !s.cfg.HasSeeds

	// The peer is a member that this agent saw alive a moment ago.
	recentMember := c.Recent && o.knowsPeer

	switch {
	case remembersThisAgent && o.knowsPeer:
		// Both remember each other.
		return true
	case remembersThisAgent && knowsNoCluster:
		// This agent has lost its memory in a restart.
		return true
	case peerIsAlone:
		// A known member that is alone may have lost its data. It belongs here, unless it has left
		// and looks for its seeds, or remembers the members of another cluster.
		return o.knowsPeer && !c.State.Joining && !s.remembersOnlyStrangers(c.State)
	case recentMember && allCommon:
		// A live member has missed the join of this agent. Its store does not matter.
		return true
	case c.OtherStore:
		// The peer and its members have another key-value store than this agent.
		return false
	case !allCommon && slices.Contains(c.State.Disowned, s.name):
		// The peer reports that it has moved away from this agent, and it has unknown members.
		return false
	case recentMember && o.common > 0:
		// A live member of a growing cluster can know many members that this agent does not.
		return true
	default:
		// A few common members may have moved from one cluster to the other, so most must be common.
		return 2*o.common > o.others
	}
}

// overlap is the result of comparing the live members of a peer with those that this agent knows.
type overlap struct {
	knowsPeer     bool // this agent knows or expects the name of the peer
	selfElsewhere bool // the peer lists the name of this agent at another address
	others        int  // the peer's live members, without the peer and this agent
	common        int  // those of others that this agent knows at the same address
}

// overlapWith compares the live members of a peer with those that this agent knows.
func (s *State) overlapWith(c Contact) overlap {
	var o overlap
	peerInOldCluster := s.leftBehind(c)
	for _, n := range c.Nodes {
		addr, known := s.addrOf(n.Name)
		switch {
		case n.Name == s.name:
			o.selfElsewhere = n.addrPort() != addr
		case n.addrPort() == c.Addr: // the peer itself
			if known || n.Name == c.Expected {
				o.knowsPeer = true
			}
		default:
			o.others++
			// Both clusters may list a member that has moved with this host, so it proves nothing.
			movedToo := peerInOldCluster && s.former[n.Name] == addr
			if known && addr == n.addrPort() && !movedToo {
				o.common++
			}
		}
	}
	return o
}

// leftBehind reports whether a peer was a member before this host moved to another cluster, and is
// not a member of the present one.
func (s *State) leftBehind(c Contact) bool {
	return slices.ContainsFunc(c.Nodes, func(n Node) bool {
		_, known := s.addrOf(n.Name)
		return !known && n.addrPort() == c.Addr && s.former[n.Name] == c.Addr
	})
}

// disowned returns the members that have stayed in the cluster from which this host has moved.
func (s *State) disowned() (names []string) {
	for _, name := range slices.Sorted(maps.Keys(s.former)) {
		_, known := s.addrOf(name)
		if !known && !s.withheld && len(names) < maxAbsent {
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
		_, absent := s.absent[name]
		if member || absent {
			known++
		}
	}

	// One of the names is that of the peer itself.
	return len(names) > 1 && known <= 1
}

// rememberAbsent keeps the address of a failed member that is removed from the list. With more than
// maxAbsent of them, it forgets the oldest.
func (s *State) rememberAbsent(m *view.Member) {
	if m.Status != view.StatusFailed {
		return
	}

	// Move the member to the end of the queue, and drop the names that are not absent any more.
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

// expireAbsent forgets members that have been absent for AbsentAge, counted from the first call that
// saw them. An agent that is alone keeps them: it needs them to recognise its cluster.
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

// withhold hides the members of the previous run, because the host may have moved to another cluster.
func (s *State) withhold(in Withhold) {
	s.withheld = true
	s.former = in.Members
	s.firstJoin.stores = in.Stores
	clear(s.absent)
}

// recall remembers the members of the previous run again, because the host has not moved.
func (s *State) recall(in Recall) {
	if s.withheld {
		s.withheld = false
		s.former = nil
	}
	for name, addr := range in.Members {
		_, member := s.members.byName[name]
		_, left := s.tombstones[name]
		if !member && !left {
			s.absent[name] = addr
		}
	}
}

// disown forgets the members that have stayed in the cluster from which the host has moved.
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
