package state

import (
	"fmt"
	"net/netip"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire"
)

// vote counts answers about the owner of this agent's name (reference 2.9).
type vote struct {
	responses, matching int            // all votes, and those for this agent's address
	rival               netip.AddrPort // the other node, if it was probed
}

// nameConflict handles two nodes with the same name. If it is this agent's name, the members vote,
// and the loser shuts down.
func (s *State) nameConflict(existing, other Node) {
	if existing.Name != s.name {
		s.logf(hclog.Warn, "Name conflict for '%s' both %s and %s are claiming",
			existing.Name, netip.AddrPortFrom(existing.Addr.Unmap(), existing.Port), netip.AddrPortFrom(other.Addr.Unmap(), other.Port))
		return
	}
	s.logf(hclog.Error, "Node name conflicts with another node at %s. Names must be unique! (Resolution enabled: %v)",
		netip.AddrPortFrom(other.Addr.Unmap(), other.Port), s.cfg.ResolveConflicts)

	// memberlist reports a conflict repeatedly. One vote at a time is enough.
	resolving := s.vote != nil || s.probing
	if !s.cfg.ResolveConflicts || resolving || s.phase != PhaseAlive {
		return
	}
	if s.cfg.ProbeConflicts {
		// First find out whether the other node is alive. If so, probed starts the vote.
		s.probing = true
		s.emit(Probe{Addr: netip.AddrPortFrom(other.Addr.Unmap(), other.Port)})
		return
	}
	s.callVote(netip.AddrPort{})
}

// probed handles the result of a Probe for another node with this agent's name. There is one probe
// before a vote, and one after a lost vote. If the other node is alive, the first starts the vote,
// and the second makes this agent quit.
func (s *State) probed(in Probed) {
	quitReason := s.quitReason
	s.probing = false
	s.quitReason = ""
	if s.vote != nil || s.phase != PhaseAlive {
		return
	}

	if in.Self {
		s.logf(hclog.Info, "%s is an earlier address of this agent and still leads to it, so there is no vote", in.Addr)
		return
	}
	if !in.Alive {
		// The other address is most likely this agent's own before a restart. The other members
		// will mark it as failed and accept the new address. A vote before that would be lost.
		s.logf(hclog.Warn, "no agent with this name answers at %s, so there is no vote; "+
			"the members accept this address once they have marked the old one as failed", in.Addr)
		return
	}

	if quitReason != "" { // this agent has lost the vote, and the winner still runs
		s.emit(Quit{Reason: quitReason})
		return
	}
	s.callVote(in.Addr)
}

// callVote asks all members which address owns this agent's name. rival is the address of the other
// node if it was probed, and else zero.
func (s *State) callVote(rival netip.AddrPort) {
	q, err := s.startQuery(Query{Name: wire.Conflict, Payload: []byte(s.name)})
	if err != nil {
		s.logf(hclog.Error, "Failed to start name conflict resolution query: %v", err)
		return
	}
	s.vote = &vote{rival: rival}
	q.vote = s.vote
	s.sendQuery(q)
}

// answerConflict votes in a name conflict: it answers the query with this agent's record of the
// name, or with nil if it has none. An agent does not vote about its own name.
func (s *State) answerConflict(q *openQuery, name string) {
	if name == s.name {
		return
	}

	var record *wire.Member
	if m, known := s.members.byName[name]; known {
		p := m.pub
		record = &wire.Member{
			Name:        p.Name,
			Addr:        p.Addr,
			Port:        p.Port,
			Tags:        p.Tags,
			Status:      int64(p.Status),
			ProtocolMin: p.ProtocolMin,
			ProtocolMax: p.ProtocolMax,
			ProtocolCur: p.ProtocolCur,
			DelegateMin: p.DelegateMin,
			DelegateMax: p.DelegateMax,
			DelegateCur: p.DelegateCur,
		}
	}

	m, err := s.response(q.key, wire.Encode(record))
	if err != nil {
		s.logf(hclog.Error, "%v", err)
		return
	}
	s.reply(q, m)
}

// countVote counts one answer. A member that does not know the name votes against this agent.
func (s *State) countVote(v *vote, payload []byte) {
	m, err := wire.DecodeConflict(payload)
	if err != nil {
		s.logf(hclog.Error, "Failed to decode conflict query response: %v", err)
		return
	}
	if m != nil && view.Status(m.Status) == view.StatusFailed && s.cfg.ProbeConflicts {
		return // the member sees no live node with this name: an abstention
	}

	v.responses++
	local := s.Local()
	if m != nil && m.Addr.Unmap() == local.Addr.Unmap() && m.Port == local.Port {
		v.matching++
	}
}

// endVote makes this agent quit unless it has a majority of the votes. Without any answer it stays,
// because it may be isolated.
func (s *State) endVote(v *vote) {
	s.vote = nil
	if v.responses == 0 || v.matching >= v.responses/2+1 {
		s.logf(hclog.Info, "majority in name conflict resolution [%d / %d]", v.matching, v.responses)
		return
	}

	text := fmt.Sprintf("minority in name conflict resolution, quiting [%d / %d]", v.matching, v.responses)
	s.logf(hclog.Warn, "%s", text)
	if !v.rival.IsValid() {
		s.emit(Quit{Reason: text})
		return
	}

	// If the winner has stopped during the vote, no agent with this name would remain.
	s.probing = true
	s.quitReason = text
	s.emit(Probe{Addr: v.rival})
}
