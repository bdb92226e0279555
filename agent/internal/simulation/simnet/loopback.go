package simnet

import (
	"context"
	"net"
	"net/netip"
	"sync"

	"github.com/gossip/gossip/agent/x/errno"
)

// Loopback connects the clients on one host to its agent, without delay or faults. Addresses have
// the form IP:PORT. The zero value is ready for use, also by several goroutines.
type Loopback struct {
	listeners sync.Map // *listener by address
	packets   sync.Map // the client's net.Conn by address
}

// clientAddr is the address of all clients.
var clientAddr = netip.MustParseAddrPort("127.0.0.1:50000")

// Listen accepts connections to addr.
func (l *Loopback) Listen(addr string) net.Listener {
	s := &listener{addr: netip.MustParseAddrPort(addr), conns: make(chan net.Conn)}
	s.open, s.close = context.WithCancel(context.Background())
	l.listeners.Store(addr, s)
	return s
}

// ListenPacket receives the packets of one client to addr.
func (l *Loopback) ListenPacket(addr string) net.PacketConn {
	client, server := net.Pipe()
	l.packets.Store(addr, client)
	return packetConn{pipe{server, netip.MustParseAddrPort(addr), clientAddr}}
}

// Dial connects to addr. For the network "udp", all calls return the same connection.
func (l *Loopback) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	sockets := &l.listeners
	if network == "udp" {
		sockets = &l.packets
	}
	socket, _ := sockets.Load(addr)

	switch s := socket.(type) {
	case net.Conn: // UDP
		return s, nil
	case *listener:
		client, server := net.Pipe()
		select {
		case s.conns <- pipe{server, s.addr, clientAddr}:
			return pipe{client, clientAddr, s.addr}, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-s.open.Done():
			// The listener is closed, so the connection is refused.
		}
	}
	return nil, &net.OpError{Op: "dial", Net: network, Err: errno.ConnRefused}
}

type listener struct {
	addr  netip.AddrPort
	conns chan net.Conn
	open  context.Context
	close context.CancelFunc
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.open.Done():
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.close()
	return nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

// pipe is one end of a net.Pipe, with the addresses and errors of a socket.
type pipe struct {
	net.Conn
	local, remote netip.AddrPort
}

func (p pipe) Read(b []byte) (int, error) {
	n, err := p.Conn.Read(b)
	return n, closed(err)
}

func (p pipe) Write(b []byte) (int, error) {
	n, err := p.Conn.Write(b)
	return n, closed(err)
}

func (p pipe) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(p.local) }
func (p pipe) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(p.remote) }

// packetConn treats each write to a pipe as a packet.
type packetConn struct{ pipe }

func (p packetConn) ReadFrom(b []byte) (int, net.Addr, error) {
	n, err := p.Read(b)
	return n, net.UDPAddrFromAddrPort(p.remote), err
}

func (p packetConn) WriteTo(b []byte, _ net.Addr) (int, error) { return p.Write(b) }
