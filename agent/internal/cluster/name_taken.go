package cluster

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/ready"
)

// A replacement often boots while its predecessor of the same name still runs. So before its first
// exchange of state, an invited agent reads the members of the peer. While another agent has the
// name, it neither begins nor accepts an exchange, and no member learns of it
// (TestReplacementWaitsForItsName). Otherwise the two would overwrite each other's services until a
// vote ends one. The agent runs meanwhile, so that boot scripts can finish.

// predecessorPoll is the time between two checks of the name, and the time limit of their
// connections.
const predecessorPoll = time.Second

// predecessor is what an agent remembers of the last member list in which another agent had its name.
type predecessor struct {
	seen    time.Time        // when that list was read
	members []netip.AddrPort // its other members, which are needed if the predecessor is the only seed
	watched bool             // watchPredecessor is running
}

// beforeJoin prevents the join of an address while another agent has this agent's name there. It is
// gossip.Config.BeforeJoin.
//
// Its tests are in simulation/clusters/joining/replacement_test.go. The command 'gossip join'
// refuses a taken name earlier, in setup/join.go.
func (c *Cluster) beforeJoin(text string) error {
	parsed, _ := config.ParseSeed(text, c.seeds.port())
	if addr, ok := parsed.Literal(); ok {
		if err := c.checkReachableFrom(addr.Addr()); err != nil {
			return err
		}
		return c.checkNameFree(addr, seedDial)
	}
	return nil
}

// awaitsName reports whether this agent waits for the end of another agent with the same name.
func (c *Cluster) awaitsName() bool { return c.Search().Predecessor.IsValid() }

// checkNameFree reads the member list of the peer at addr, and returns an error unless this agent may
// use its own name. If the list has a predecessor, which is another agent with that name, this agent
// begins to wait for the predecessor's end. dial is the time limit for the connection. Only agents
// with an invitation make this check.
func (c *Cluster) checkNameFree(addr netip.AddrPort, dial time.Duration) error {
	if !config.Invited(c.cfg) || c.cfg.DisableNameResolution {
		return nil
	}
	if !c.awaitsName() && !c.Search().Met.IsZero() { // this agent has joined already
		return nil
	}

	peer, err := c.gossip.ReadState(addr, dial)
	if err != nil {
		return err
	}
	// owner is the address of another agent with this agent's name. others are the remaining members.
	owner, others := c.splitOwner(peer)
	switch {
	case !owner.IsValid():
		// The peer lists no other agent with this name.
	case len(others) == 0 && c.view.Roster().Confidence.Reason(view.WaitFounding) == "":
		// The other agent is alone, and this agent is not a new host that still waits for a complete
		// store. So this agent is a member that restarts, and must not yield to its replacement.
		return errors.New("the agent at " + owner.String() + " has the same name")
	case owner == addr || owner == c.Search().Predecessor || c.answersAsOwner(owner):
		// The address really belongs to another agent: it is the peer itself, or the known
		// predecessor, or the agent there has confirmed that it has the name.
		c.notePredecessor(owner, others)
	}

	if s := c.Search(); s.Predecessor.IsValid() {
		return errors.New(s.NameTaken())
	}
	return nil
}

// splitOwner returns the address of this agent's name in a member list, unless it is that of this agent,
// and the addresses of the other names.
func (c *Cluster) splitOwner(peer state.Contact) (owner netip.AddrPort, others []netip.AddrPort) {
	for _, n := range peer.Nodes {
		addr := netip.AddrPortFrom(n.Addr.Unmap(), n.Port)
		switch {
		case addr == c.gossip.Addr():
			// This agent itself is neither the owner nor another member.
		case n.Name == c.cfg.NodeName:
			owner = addr
		default:
			others = append(others, addr)
		}
	}
	return owner, others
}

// answersAsOwner reports whether the agent at an address lists itself there with this agent's name.
// That is not so for an earlier address of this agent.
func (c *Cluster) answersAsOwner(addr netip.AddrPort) bool {
	peer, _ := c.gossip.ReadState(addr, predecessorPoll)
	owner, _ := c.splitOwner(peer)
	return owner == addr
}

// notePredecessor records that the agent at owner has this agent's name, and starts
// watchPredecessor unless it is running.
func (c *Cluster) notePredecessor(owner netip.AddrPort, members []netip.AddrPort) {
	var watched bool
	c.updateSearch(func(s *ready.Search) {
		if s.Predecessor != owner {
			c.log.Warn("another agent has this node name; this agent joins when the name is free", "addr", owner)
		}
		if len(members) == 0 { // the predecessor is restarting, or isolated
			members = c.predecessor.members
		}
		watched = c.predecessor.watched
		s.Predecessor = owner
		c.predecessor = predecessor{seen: time.Now(), members: members, watched: true}
	})
	if !watched {
		c.life.Go(c.watchPredecessor)
	}
}

// watchPredecessor waits until the predecessor, another agent with this agent's name, is gone, and
// then joins. The name is free when no peer has listed the predecessor for reclaim_timeout and three
// more polls, because members accept a new address only reclaim_timeout after a failure. That time
// also lets the predecessor restart its agent.
func (c *Cluster) watchPredecessor() {
	for c.await(nil, predecessorPoll) {
		var keepWatching bool
		var members []netip.AddrPort
		var predecessorAddr netip.AddrPort // invalid once the name is free
		c.updateSearch(func(s *ready.Search) {
			nameIsFree := time.Since(c.predecessor.seen) > c.cfg.ReclaimTimeout+3*predecessorPoll
			if nameIsFree {
				s.Predecessor = netip.AddrPort{}
				// Continue only if this agent has yet to join, and knows members to join.
				c.predecessor.watched = s.Met.IsZero() && len(c.predecessor.members) > 0
			}
			keepWatching = c.predecessor.watched
			members = c.predecessor.members
			predecessorAddr = s.Predecessor
		})
		if !keepWatching {
			return
		}

		// Ask the predecessor, if there still is one, and a random member. While either lists the
		// name, checkNameFree renews predecessor.seen and returns an error.
		peers := []netip.AddrPort{predecessorAddr}
		if len(members) > 0 {
			peers = append(peers, members[rand.IntN(len(members))])
		}
		for _, addr := range peers {
			if addr.IsValid() && c.checkNameFree(addr, predecessorPoll) == nil {
				// The next round repeats a join that fails.
				_, _ = c.joinFound(addr)
			}
		}
	}
}
