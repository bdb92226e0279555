package dnsserver

import (
	"net"
	"net/netip"
	"sync"
	"time"
)

// conns limits the open TCP connections, in total and per client. At the limit, an idle connection
// is closed for a new one (RFC 7766 section 6.2.3). If none is idle, the client with the most
// connections loses its oldest, so that a few slow clients cannot block all others.
type conns struct {
	max, perClient int

	mu      sync.Mutex
	closed  bool
	all     map[*trackedConn]struct{}
	clients map[netip.Addr]int
}

// trackedConn is one open connection.
type trackedConn struct {
	conn   net.Conn
	client netip.Addr // see clientKey
	began  time.Time
	// idleSince is when the last query was done; zero during a query. Guarded by conns.mu.
	idleSince time.Time
}

func newConns(limit, perClient int) *conns {
	return &conns{max: limit, perClient: perClient, all: map[*trackedConn]struct{}{}, clients: map[netip.Addr]int{}}
}

// clientKey is the address that the limit per client counts. For IPv6 it is the /64, as one host
// can use all of it.
func clientKey(addr netip.Addr) netip.Addr {
	if addr.Is6() {
		p, _ := addr.WithZone("").Prefix(64) // cannot fail: IPv6 has 128 bits
		return p.Addr()
	}
	return addr
}

// add registers a connection. tracked is nil if there is no room, and then the caller closes conn.
// If another connection had to make room, it is returned as evicted, and the caller closes it.
func (c *conns) add(conn net.Conn, addr netip.Addr, now time.Time) (tracked *trackedConn, evicted net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()

	key := clientKey(addr)
	if c.closed || c.clients[key] >= c.perClient {
		return nil, nil
	}

	if len(c.all) >= c.max {
		victim := c.victim(key)
		if victim == nil {
			return nil, nil
		}
		c.drop(victim)
		evicted = victim.conn
	}

	tracked = &trackedConn{conn: conn, client: key, began: now, idleSince: now}
	c.all[tracked] = struct{}{}
	c.clients[key]++
	return tracked, evicted
}

// victim returns the connection to close for a new one of a client: the longest idle, or else the
// oldest of the client with the most connections. It returns nil if no client has at least two
// connections more than this one.
func (c *conns) victim(client netip.Addr) *trackedConn {
	var longestIdle, oldest *trackedConn
	for conn := range c.all {
		if !conn.idleSince.IsZero() && (longestIdle == nil || conn.idleSince.Before(longestIdle.idleSince)) {
			longestIdle = conn
		}
		if oldest == nil || c.evictsBefore(conn, oldest) {
			oldest = conn
		}
	}

	switch {
	case longestIdle != nil:
		return longestIdle
	case oldest != nil && c.clients[oldest.client] > c.clients[client]+1:
		return oldest
	default:
		return nil
	}
}

// evictsBefore reports whether a is closed before b when no connection is idle: its client has more
// connections, or it has as many and a is older.
func (c *conns) evictsBefore(a, b *trackedConn) bool {
	if c.clients[a.client] != c.clients[b.client] {
		return c.clients[a.client] > c.clients[b.client]
	}
	return a.began.Before(b.began)
}

// drop removes a connection; c.mu is held.
func (c *conns) drop(s *trackedConn) {
	if _, ok := c.all[s]; !ok {
		return
	}
	delete(c.all, s)
	c.clients[s.client]--
	if c.clients[s.client] == 0 {
		delete(c.clients, s.client)
	}
}

func (c *conns) remove(s *trackedConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop(s)
}

// setIdle sets since when a connection is idle; the zero time means that a query is in progress.
func (c *conns) setIdle(s *trackedConn, idle time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s.idleSince = idle
}

func (c *conns) len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.all)
}

// close refuses new connections and returns the open ones.
func (c *conns) close() []net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
	var open []net.Conn
	for s := range c.all {
		open = append(open, s.conn)
	}
	return open
}
