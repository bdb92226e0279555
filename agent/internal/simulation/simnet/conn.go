package simnet

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"
)

// window is how much data of a connection is in transit, in each direction.
const window = 64 << 10

var windows = sync.Pool{New: func() any { return new([window]byte) }}

// conn is one end of a connection. The other end of its pipe belongs to the network, which carries the
// data to the peer.
type conn struct {
	net.Conn
	endpoint *Endpoint
	peer     netip.AddrPort
}

// carry passes on what one end writes, until it closes. Data in transit still arrives.
func (n *Network) carry(from, to netip.AddrPort, in, out net.Conn) {
	array := windows.Get().(*[window]byte)
	defer windows.Put(array)
	buf := array[:]
	for {
		k, err := in.Read(buf)
		if err != nil {
			_ = out.Close()
			return
		}
		n.mu.Lock()
		n.counters.StreamBytes += uint64(k)
		n.mu.Unlock()
		delay, ok := n.segment(from, to)
		if !ok { // nothing arrives any more, not even the end
			_, _ = io.Copy(io.Discard, in)
			return
		}
		time.Sleep(delay)
		if _, err := out.Write(buf[:k]); err != nil {
			_ = in.Close()
			return
		}
	}
}

// Read returns net.ErrClosed after Close.
func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	return n, closed(err)
}

// Write returns when the data is in transit.
func (c *conn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	return n, closed(err)
}

func closed(err error) error {
	if errors.Is(err, io.ErrClosedPipe) {
		return net.ErrClosed
	}
	return err
}

// Close closes both directions.
func (c *conn) Close() error {
	c.endpoint.drop(c)
	return c.Conn.Close()
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.endpoint.addr) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.peer) }
