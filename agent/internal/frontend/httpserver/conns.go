package httpserver

import (
	"container/list"
	"context"
	"crypto/tls"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/access"
)

const (
	// A connection above a limit stays open for refusalTime, so that its request gets the status 429.
	// Above maxRefused of them, the oldest is closed at once.
	refusalTime = 2 * time.Second
	maxRefused  = 512
	// reserveTime replaces refusalTime for a request that is answered above the limits.
	reserveTime = 30 * time.Second
	// refusalLogPause is the minimum time between two log lines about refused connections.
	refusalLogPause = time.Minute
)

// conns limits the connections. A connection is in use only while the agent answers a complete
// request of an authorized client. At a limit, the oldest of the others is refused, so that clients
// without credentials cannot lock out those that have them.
type conns struct {
	// Programs on this host share an address, so clientLimit does not apply to them.
	limit, clientLimit int
	configured         int // the setting; limit is lower if the process may open too few files
	refusedLimit       int
	log                *log.Logger

	mu       sync.Mutex
	open     map[net.Conn]*conn // without refused ones
	count    map[netip.Addr]int
	unused   list.List                  // of *conn, oldest first
	refused  list.List                  // likewise
	places   map[net.Conn]*list.Element // the element of each connection in refused
	logged   time.Time
	unlogged int // connections refused since logged
}

// conn is a connection of a client.
type conn struct {
	nc      net.Conn
	peer    access.Peer
	addr    netip.Addr    // loopback for a Unix socket
	unused  *list.Element // nil while it is in use
	idle    bool          // it has had an answer, so its client expects that it may be closed
	refusal string        // the limit that it exceeds, or ""
	expiry  *time.Timer   // closes it after a refusal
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

// accept adds a connection. If all others are in use at a limit, it refuses the new one.
func (s *conns) accept(ctx context.Context, nc net.Conn) context.Context {
	c := &conn{nc: nc, peer: access.Peer{Conn: nc}, addr: netip.IPv6Loopback()}
	if tcp, ok := nc.RemoteAddr().(*net.TCPAddr); ok {
		c.addr = tcp.AddrPort().Addr().Unmap()
	}
	if evicted := s.add(c); evicted != nil {
		evicted.close()
	}
	return context.WithValue(ctx, connKey{}, c)
}

// add registers a new connection. If that exceeds a limit, the oldest unused connection gives way,
// which may be the new one. add returns a connection that the caller must close, or nil.
func (s *conns) add(c *conn) (evicted *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()

	c.unused = s.unused.PushBack(c)
	s.open[c.nc] = c
	s.count[c.addr]++

	oldest := s.unused.Front()
	var reason string
	switch {
	case s.count[c.addr] > s.clientLimit && !c.addr.IsLoopback():
		// Only a connection of the same client helps. The search ends at c at the latest.
		for oldest.Value.(*conn).addr != c.addr {
			oldest = oldest.Next()
		}
		reason = fmt.Sprintf("too many connections from %s: http_max_connections_per_client is %d", c.addr, s.clientLimit)
	case len(s.open) > s.limit && s.limit < s.configured:
		reason = fmt.Sprintf("too many connections: the agent's limit of open files allows %d; "+
			"raise it (LimitNOFILE, ulimit -n)", s.limit)
	case len(s.open) > s.limit:
		reason = fmt.Sprintf("too many connections: http_max_connections is %d", s.limit)
	default: // within all limits
		return nil
	}

	// An idle connection has had its answer, so its client expects that it may be closed. Any other
	// connection stays open for a last answer, which names the limit.
	evicted = oldest.Value.(*conn)
	s.remove(evicted)
	if evicted.idle {
		return evicted
	}
	return s.refuse(evicted, reason)
}

// refuse keeps a connection for its last answer. It returns one that must be closed, or nil. The
// caller holds mu.
func (s *conns) refuse(c *conn, reason string) (evicted *conn) {
	c.refusal = reason
	s.unlogged++
	if time.Since(s.logged) >= refusalLogPause {
		s.log.Printf("[WARN] http: %s; refused %d since the last such message", reason, s.unlogged)
		s.logged = time.Now()
		s.unlogged = 0
	}

	s.places[c.nc] = s.refused.PushBack(c)
	c.expiry = time.AfterFunc(refusalTime, c.close)
	if s.refused.Len() <= s.refusedLimit {
		return nil
	}
	return s.refused.Remove(s.refused.Front()).(*conn)
}

// use protects a connection until its answer is sent. It returns why the connection is refused, or "".
func (s *conns) use(c *conn) (refusal string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unlist(c)
	return c.refusal
}

// extend gives a refused connection the time for a real answer.
func (s *conns) extend(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refused.MoveToBack(s.places[c.nc])
	c.expiry.Reset(reserveTime)
}

// isRefused reports whether a connection is closed soon.
func (s *conns) isRefused(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return c.refusal != ""
}

// changed is the ConnState hook of net/http. It forgets closed connections, and lists idle ones as
// unused.
func (s *conns) changed(nc net.Conn, state http.ConnState) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.open[nc]
	if c == nil {
		// add has evicted this connection. If it was kept in s.refused for a last answer, forget it
		// once it is closed.
		if place := s.places[nc]; place != nil && state == http.StateClosed {
			closed := s.refused.Remove(place).(*conn)
			closed.expiry.Stop()
			delete(s.places, nc)
		}
		return
	}

	c.idle = state == http.StateIdle
	switch {
	case state == http.StateClosed:
		s.remove(c)
	case c.idle && c.unused == nil:
		c.unused = s.unused.PushBack(c)
	}
}

// remove forgets a connection. The caller holds mu, as for unlist.
func (s *conns) remove(c *conn) {
	s.unlist(c)
	delete(s.open, c.nc)
	s.count[c.addr]--
	if s.count[c.addr] == 0 {
		delete(s.count, c.addr)
	}
}

func (s *conns) unlist(c *conn) {
	if c.unused != nil {
		s.unused.Remove(c.unused)
		c.unused = nil
	}
}
