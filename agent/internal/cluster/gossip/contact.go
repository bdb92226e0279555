package gossip

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/gossip/mlprivate"
	"github.com/gossip/gossip/agent/internal/cluster/gossip/transport"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/x/suggest"
)

// ErrStranger means that the agent at an address belongs to another cluster. It is also an
// ErrRefused.
var ErrStranger error = refused{errors.New("the agent at this address belongs to another cluster; " +
	"if the clusters should be one, run '" + suggest.Command("gossip join") + "'")}

// Verify returns ErrStranger unless the agent at an address belongs to this cluster. name is the
// member that had the address, and may be empty. The peer learns nothing of this cluster.
func (g *Gossip) Verify(name string, addr netip.AddrPort) error {
	return g.verify(name, addr, g.ml.TCPTimeout)
}

// verify reads the state of the agent at an address, and returns ErrStranger if it belongs to another
// cluster, or ErrUndecided if it is too early to decide. It opens or closes the packet filter for the
// address accordingly. name is the member that is expected there, or "".
func (g *Gossip) verify(name string, addr netip.AddrPort, dialTimeout time.Duration) error {
	if g.cfg.Recognize == nil { // every address is trusted
		return nil
	}
	c, err := g.ReadState(addr, dialTimeout)
	if err != nil {
		return err
	}

	// Recent means that a member at this address was alive a moment ago. The packet filter judges that
	// by its packets. But in a mass start, when many members join at once, gaps between packets come
	// from the load. It is then enough that the address belongs to a live member.
	massStart := g.InMassStart()
	c.Expected = name
	c.Recent = g.packetFilter.IsRecent(addr) || (massStart && g.peerList.addrs()[transport.Unmapped(addr).String()])
	if g.cfg.Recognize(c) {
		alive := make([]transport.Member, len(c.Nodes))
		for i, n := range c.Nodes {
			alive[i] = filterMember(n)
		}
		g.packetFilter.Accept(addr, alive)
		return nil
	}

	// The peer may be a new member that still waits for the answer of a busy seed. The seed already
	// lists it, but the peer does not know its cluster yet, and so looks like a stranger.
	if c.Recent && c.State.Joining && g.starvation.massStart.seedsMayLag(time.Now()) {
		return transport.ErrUndecided
	}

	// Warn once, but not while this agent's own list of members is incomplete.
	member, first := g.packetFilter.Reject(addr)
	awaitsSeed := g.ignoreOld.Load() > 0 && g.NumAlive() == 1 // a join runs, and has found no member yet
	if first && !massStart && !awaitsSeed {
		g.cfg.Log.Warn("ignoring an agent of another cluster", "addr", addr)
	}

	// Fail the member that had the address. A stranger with the same name would answer probes by
	// TCP, and so keep that member alive.
	if incarnation, ok := g.Incarnation(member); ok {
		g.MarkFailed(member, incarnation, "an agent of another cluster has its address")
	}
	return ErrStranger
}

// ReadState sends an empty state to a peer, which answers with its own, and learns nothing of this
// cluster. Serf and all versions of gossip do that.
func (g *Gossip) ReadState(addr netip.AddrPort, dialTimeout time.Duration) (state.Contact, error) {
	r, err := mlprivate.NewStateReader(mlprivate.ReaderConfig{Name: g.cfg.Name, Cluster: g.ml, Dial: g.dialer(dialTimeout)})
	if err != nil {
		return state.Contact{}, err
	}
	defer r.Close()
	live, serfState, err := r.Read(addr.String())
	if err != nil {
		return state.Contact{}, g.joinError(err)
	}

	var nodes []state.Node
	for _, n := range live {
		nodes = append(nodes, node(n))
	}
	if len(serfState) == 0 { // a program with memberlist alone is recognised by its members
		return state.Contact{Addr: addr, Nodes: nodes, State: &wire.PushPull{}}, nil
	}
	pp, err := wire.DecodePushPull(serfState)
	if err != nil {
		return state.Contact{}, fmt.Errorf("state of %s: %w", addr, err)
	}
	return state.Contact{Addr: addr, Nodes: nodes, State: pp}, nil
}

func (g *Gossip) dialer(timeout time.Duration) func(addr string) (net.Conn, error) {
	return func(addr string) (net.Conn, error) { return g.filter.DialTimeout(addr, timeout) }
}
