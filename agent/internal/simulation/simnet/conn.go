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

// carry copies one direction of a connection from in to out, with the delay of the network. When in
// closes, the data in transit still arrives, and then out is closed.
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

		delay, ok := n.segmentDelay(from, to)
		if !ok {
			// The hosts are disconnected. Nothing more arrives, not even the close.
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

// closed translates the error of a closed pipe into that of a closed socket.
func closed(err error) error {
	if errors.Is(err, io.ErrClosedPipe) {
		return net.ErrClosed
	}
	return err
}

// Close closes both directions.
func (c *conn) Close() error {
	c.endpoint.untrack(c)
	return c.Conn.Close()
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.endpoint.addr) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.peer) }
