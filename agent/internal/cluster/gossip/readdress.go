package gossip

import (
	"math/rand/v2"
	"net/netip"
	"slices"

	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/cluster/gossip/mlprivate"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// Members accept another address for a name only after the name has failed or left. If the old
// address still leads to this agent, it answers their probes and never fails. So the agent sends
// memberlist's leave for its earlier run, and refutes it from the new address.

// readdressSample is the number of members that Readdress asks.
const readdressSample = 3

// IsSelf reports whether an address leads to this agent. Every agent lists itself with the address
// that it announces, so another agent with this name lists another one.
func (g *Gossip) IsSelf(addr netip.AddrPort) (bool, error) {
	c, err := g.ReadState(addr, g.ml.TCPTimeout)
	return slices.ContainsFunc(c.Nodes, func(n state.Node) bool {
		return n.Name == g.cfg.Name && nodeAddr(n) == g.Addr()
	}), err
}

// Readdress makes the members replace an old address that leads to this agent. It does nothing if
// a sample of them has the new one.
func (g *Gossip) Readdress(old netip.AddrPort) {
	for _, p := range g.peerList.choose(readdressSample, rand.IntN) { //nolint:gosec // spreads load
		if incarnation, ok := g.incarnationAt(p.addr, old); ok {
			g.replaceRun(incarnation)
			return
		}
	}
}

// incarnationAt returns the incarnation with which a member lists this agent as alive at an address.
func (g *Gossip) incarnationAt(member string, old netip.AddrPort) (incarnation uint32, ok bool) {
	r, err := mlprivate.NewStateReader(mlprivate.ReaderConfig{
		Name:    "", // memberlist would refute a node with its own name
		Cluster: g.ml,
		Dial:    g.dialer(g.ml.TCPTimeout),
		Keep:    func(n *memberlist.Node) bool { return n.Name == g.cfg.Name && nodeAddr(node(n)) == old },
	})
	if err != nil {
		return 0, false
	}
	defer r.Close()

	if _, _, err := r.Read(member); err != nil {
		return 0, false
	}
	return r.Incarnation(g.cfg.Name)
}

// replaceRun ends the earlier run on all members, and announces this one. Members that already have
// the new address ignore the leave, because the refutation has a higher incarnation.
func (g *Gossip) replaceRun(incarnation uint32) {
	leave := g.deadPacket(g.cfg.Name, incarnation)
	g.deliverOwn(leave)
	g.sendToAll(g.framing.AddLabel(leave))
	if life.Sleep(g.running, g.ml.GossipInterval) != nil { // memberlist handles waiting alive messages before all others
		return
	}
	if alive := g.alivePacket(); alive != nil {
		g.sendToAll(alive)
	}
}
