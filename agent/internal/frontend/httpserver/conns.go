package httpserver

import (
	"container/list"
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"sync"
)

const (
	// defaultConns limits the connections of all clients.
	defaultConns = 4096
	// maxClientConns limits those of one address. Programs on this host share an address, so it
	// does not apply to them.
	maxClientConns = 200
)

// conns limits the connections. A connection is in use only while the agent answers a complete
// request of an authorized client. At a limit, the oldest of the others is closed, so that clients
// without credentials cannot lock out those that have them.
type conns struct {
	limit int

	mu     sync.Mutex
	open   map[net.Conn]*conn
	count  map[netip.Addr]int
	unused list.List // of *conn, oldest first
}

// conn is a connection of a client.
type conn struct {
	nc     net.Conn
	addr   netip.Addr    // loopback for a Unix socket
	unused *list.Element // nil while it is in use
}

// connKey is the key of the *conn in the context of a request.
type connKey struct{}

// close does not block, unlike the Close of TLS, which writes to the client.
func (c *conn) close() {
	nc := c.nc
	if secure, ok := nc.(*tls.Conn); ok {
		nc = secure.NetConn()
	}
	_ = nc.Close()
}

// accept adds a connection. If all others are in use at a limit, it closes the new one.
func (s *conns) accept(ctx context.Context, nc net.Conn) context.Context {
	c := &conn{nc: nc, addr: netip.IPv6Loopback()}
	if tcp, ok := nc.RemoteAddr().(*net.TCPAddr); ok {
		c.addr = tcp.AddrPort().Addr().Unmap()
	}
	if evicted := s.add(c); evicted != nil {
		evicted.close()
	}
	return context.WithValue(ctx, connKey{}, c)
}

func (s *conns) add(c *conn) (evicted *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[c.nc], c.unused = c, s.unused.PushBack(c)
	s.count[c.addr]++
	oldest := s.unused.Front()
	if s.count[c.addr] > maxClientConns && !c.addr.IsLoopback() {
		for oldest.Value.(*conn).addr != c.addr {
			oldest = oldest.Next()
		}
	} else if len(s.open) <= s.limit {
		return nil
	}
	evicted = oldest.Value.(*conn)
	s.remove(evicted)
	return evicted
}

// use protects a connection until its answer is sent.
func (s *conns) use(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unlist(c)
}

// changed follows the state of a connection.
func (s *conns) changed(nc net.Conn, state http.ConnState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch c := s.open[nc]; {
	case c == nil: // evicted
	case state == http.StateClosed:
		s.remove(c)
	case state == http.StateIdle && c.unused == nil:
		c.unused = s.unused.PushBack(c)
	}
}

// remove forgets a connection. The caller holds mu, as for unlist.
func (s *conns) remove(c *conn) {
	s.unlist(c)
	delete(s.open, c.nc)
	if s.count[c.addr]--; s.count[c.addr] == 0 {
		delete(s.count, c.addr)
	}
}

func (s *conns) unlist(c *conn) {
	if c.unused != nil {
		s.unused.Remove(c.unused)
		c.unused = nil
	}
}
