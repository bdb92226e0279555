package simnet

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/x/errno"
)

// ErrAddrInUse means that the address already has an endpoint.
var ErrAddrInUse = errors.New("address already in use")

// Endpoint connects one agent to a network. Safe for concurrent use.
type Endpoint struct {
	net     *Network
	addr    netip.AddrPort
	packets chan *memberlist.Packet // never closed, because memberlist reads until it has stopped
	streams chan net.Conn
	heard   atomic.Pointer[time.Time] // when the last packet arrived
	done    chan struct{}
	once    sync.Once

	mu    sync.Mutex
	conns map[*conn]bool
}

var _ memberlist.Transport = (*Endpoint)(nil)

// Listen returns an endpoint for a free address.
func (n *Network) Listen(addr netip.AddrPort) (*Endpoint, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.endpoints[addr] != nil {
		return nil, fmt.Errorf("listen on %s: %w", addr, ErrAddrInUse)
	}
	e := &Endpoint{
		net:     n,
		addr:    addr,
		packets: make(chan *memberlist.Packet, packetDepth),
		streams: make(chan net.Conn, streamDepth),
		done:    make(chan struct{}),
		conns:   map[*conn]bool{},
	}
	n.endpoints[addr] = e
	return e, nil
}

// FinalAdvertiseAddr returns the endpoint's address and ignores its arguments.
func (e *Endpoint) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return e.addr.Addr().AsSlice(), int(e.addr.Port()), nil
}

// WriteTo sends a packet.
func (e *Endpoint) WriteTo(packet []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return time.Time{}, err
	}
	select {
	case <-e.done:
		return time.Time{}, net.ErrClosed
	default:
	}
	e.net.send(e.addr, to, packet)
	return time.Now(), nil
}

// PacketCh implements memberlist.Transport.
func (e *Endpoint) PacketCh() <-chan *memberlist.Packet { return e.packets }

// LastPacket returns when the last packet arrived. Zero means never.
func (e *Endpoint) LastPacket() time.Time {
	if at := e.heard.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

// StreamCh implements memberlist.Transport.
func (e *Endpoint) StreamCh() <-chan net.Conn { return e.streams }

// synRetry is the time after which TCP repeats the first packet of a connection. It doubles each time.
const synRetry = time.Second

// DialTimeout connects to a peer. It takes a round trip after the first attempt that arrives.
func (e *Endpoint) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	fail := func(err error) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return fail(err)
	}

	if err := e.handshake(to, timeout); err != nil {
		return fail(err)
	}

	local, err := e.net.connect(e, to)
	if err != nil {
		return fail(err)
	}
	return local, nil
}

// handshake waits as long as a TCP handshake would take. Like TCP, it repeats the attempt with
// growing pauses until it gets through in both directions.
func (e *Endpoint) handshake(to netip.AddrPort, timeout time.Duration) error {
	limit := time.NewTimer(timeout)
	defer limit.Stop()
	wait := func(d time.Duration) error {
		select {
		case <-time.After(d):
			return nil
		case <-limit.C:
			return os.ErrDeadlineExceeded
		case <-e.done:
			return net.ErrClosed
		}
	}

	for backoff := synRetry; ; backoff *= 2 {
		there, sent := e.net.segmentDelay(e.addr, to)
		back, answered := e.net.segmentDelay(to, e.addr)
		if sent && answered {
			return wait(there + back)
		}
		if err := wait(backoff); err != nil {
			return err
		}
	}
}

// connect creates a connection and passes the other end to the peer. It is refused if no agent runs
// at the address, if a firewall rejects it, or if the peer has too many connections to accept.
func (n *Network) connect(e *Endpoint, to netip.AddrPort) (*conn, error) {
	n.mu.Lock()
	n.counters.Dials++
	peer := n.endpoints[to]
	rejected := n.rejects("tcp", e.addr, to)
	lag := n.lag[to]
	n.mu.Unlock()
	if peer == nil || rejected {
		return nil, errno.ConnRefused
	}

	// Each side has its own pipe to the network, which carries the data between the two.
	localEnd, localWire := net.Pipe()
	remoteEnd, remoteWire := net.Pipe()
	local := &conn{Conn: localEnd, endpoint: e, peer: to}
	remote := &conn{Conn: remoteEnd, endpoint: peer, peer: e.addr}
	go func() {
		time.Sleep(lag)
		n.carry(e.addr, to, localWire, remoteWire)
	}()
	go n.carry(to, e.addr, remoteWire, localWire)

	// Either endpoint may have shut down meanwhile.
	if !e.track(local) {
		_ = local.Close()
		_ = remote.Close()
		return nil, net.ErrClosed
	}
	if !peer.track(remote) {
		_ = local.Close()
		_ = remote.Close()
		return nil, errno.ConnRefused
	}

	select {
	case peer.streams <- remote:
		return local, nil
	default:
		n.mu.Lock()
		n.counters.Overflowed++
		n.mu.Unlock()
		_ = local.Close()
		_ = remote.Close()
		return nil, errno.ConnRefused
	}
}

// track stores a connection until it is closed. It returns false after Shutdown.
func (e *Endpoint) track(c *conn) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	select {
	case <-e.done:
		return false
	default:
		e.conns[c] = true
		return true
	}
}

func (e *Endpoint) untrack(c *conn) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.conns, c)
}

// Shutdown removes the address from the network and closes all connections.
func (e *Endpoint) Shutdown() error {
	e.once.Do(func() {
		e.net.mu.Lock()
		delete(e.net.endpoints, e.addr)
		e.net.mu.Unlock()

		e.mu.Lock()
		close(e.done)
		var conns []*conn
		for c := range e.conns {
			conns = append(conns, c)
		}
		e.mu.Unlock()
		for _, c := range conns {
			_ = c.Close()
		}
	})
	return nil
}
