package gossip

import (
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/netip"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/wire"
)

// ErrStranger means that the agent at an address belongs to another cluster. It is also an
// ErrRefused.
var ErrStranger error = refused{errors.New("the agent at this address belongs to another cluster; " +
	"if the clusters should be one, run 'gossip join'")}

// Verify returns ErrStranger unless the agent at an address belongs to this cluster. name is the
// member that had the address, and may be empty. The peer learns nothing of this cluster.
func (g *Gossip) Verify(name string, addr netip.AddrPort) error {
	return g.verify(name, addr, g.ml.TCPTimeout)
}

// verify reads the state of the agent at an address, and returns ErrStranger if it belongs to another
// cluster, or errUndecided if it is too early to decide. It opens or closes the packet filter for the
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
	c.Recent = g.packetFilter.isRecent(addr) || (massStart && g.peerList.addrs()[unmapped(addr).String()])
	if g.cfg.Recognize(c) {
		g.packetFilter.accept(addr, c.Nodes)
		return nil
	}

	// The peer may be a new member that still waits for the answer of a busy seed. The seed already
	// lists it, but the peer does not know its cluster yet, and so looks like a stranger.
	if c.Recent && c.State.Joining && g.starvation.massStart.seedsMayLag(time.Now()) {
		return errUndecided
	}

	// Warn once, but not while this agent's own list of members is incomplete.
	member, first := g.packetFilter.reject(addr)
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
// cluster. Serf and all versions of gossip do that. A second memberlist without members provides
// the framing and the encryption.
func (g *Gossip) ReadState(addr netip.AddrPort, dialTimeout time.Duration) (state.Contact, error) {
	r := &stateReader{}
	list, err := g.newReader(r, g.cfg.Name, dialTimeout)
	if err != nil {
		return state.Contact{}, err
	}
	defer func() { _ = list.Shutdown() }()
	if _, err := list.Join([]string{addr.String()}); err != nil {
		return state.Contact{}, g.joinError(err)
	}

	if len(r.state) == 0 { // a program with memberlist alone is recognised by its members
		return state.Contact{Addr: addr, Nodes: r.nodes, State: &wire.PushPull{}}, nil
	}
	pp, err := wire.DecodePushPull(r.state)
	if err != nil {
		return state.Contact{}, fmt.Errorf("state of %s: %w", addr, err)
	}
	return state.Contact{Addr: addr, Nodes: r.nodes, State: pp}, nil
}

// newReader returns a temporary memberlist that stores the state of the peer that it joins in r.
func (g *Gossip) newReader(r *stateReader, name string, dialTimeout time.Duration) (*memberlist.Memberlist, error) {
	r.dial = func(to string) (net.Conn, error) { return g.filter.DialTimeout(to, dialTimeout) }
	return memberlist.Create(&memberlist.Config{
		Name:                 name,
		BindPort:             g.ml.BindPort,
		Transport:            r,
		Delegate:             r,
		Merge:                r,
		Alive:                r,
		Label:                g.ml.Label,
		Keyring:              g.ml.Keyring,
		GossipVerifyIncoming: g.ml.GossipVerifyIncoming,
		GossipVerifyOutgoing: g.ml.GossipVerifyOutgoing,
		ProtocolVersion:      g.ml.ProtocolVersion,
		TCPTimeout:           g.ml.TCPTimeout,
		QueueCheckInterval:   g.ml.QueueCheckInterval,
		Logger:               log.New(io.Discard, "", 0),
	})
}

// stateReader is the transport and the delegates of the memberlist in ReadState.
type stateReader struct {
	dial  func(addr string) (net.Conn, error)
	keep  func(*memberlist.Node) bool // selects nodes that enter the list; may be nil
	nodes []state.Node
	state []byte
}

func (r *stateReader) DialTimeout(addr string, _ time.Duration) (net.Conn, error) {
	return r.dial(addr)
}

func (r *stateReader) NotifyMerge(nodes []*memberlist.Node) error {
	for _, n := range nodes {
		if n.State == memberlist.StateAlive || n.State == memberlist.StateSuspect {
			r.nodes = append(r.nodes, node(n))
		}
	}
	return nil
}

func (r *stateReader) MergeRemoteState(buf []byte, _ bool) { r.state = buf }

// NotifyAlive keeps the list empty, even of this agent, except for the nodes that keep selects.
func (r *stateReader) NotifyAlive(n *memberlist.Node) error {
	if r.keep != nil && r.keep(n) {
		return nil
	}
	return errName
}

func (*stateReader) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IPv4(127, 0, 0, 1), 0, nil
}

func (*stateReader) WriteTo([]byte, string) (time.Time, error) { return time.Time{}, net.ErrClosed }
func (*stateReader) PacketCh() <-chan *memberlist.Packet       { return nil }
func (*stateReader) StreamCh() <-chan net.Conn                 { return nil }
func (*stateReader) Shutdown() error                           { return nil }
func (*stateReader) NodeMeta(int) []byte                       { return nil }
func (*stateReader) NotifyMsg([]byte)                          {}
func (*stateReader) GetBroadcasts(int, int) [][]byte           { return nil }
func (*stateReader) LocalState(bool) []byte                    { return nil }
