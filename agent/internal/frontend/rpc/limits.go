package rpc

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/frame"
)

// clientOf returns the key for counting connections: the IP address of the client.
func clientOf(nc net.Conn) string {
	addr := nc.RemoteAddr().String()
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}

// admit adds a connection, or returns false if there is no room for it. The caller holds s.mu.
func (s *Server) admit(c *conn) bool {
	if !s.makeRoom(c.client) {
		return false
	}
	s.conns[c] = struct{}{}
	return true
}

// makeRoom reports whether a client may have one more connection. At a limit, it closes an idle one:
// clients that keep connections open, or forget them, must not lock out others. The caller holds s.mu.
func (s *Server) makeRoom(client string) bool {
	if len(s.conns) < s.cfg.MaxPerClient { // no limit can be reached
		return true
	}

	count := s.perClient()
	if count[client] >= s.cfg.MaxPerClient+s.cfg.Reserve {
		// The client is at its own limit, so one of its own connections must go.
		return s.closeIdle(map[string]int{client: count[client]})
	}
	if len(s.conns) >= s.cfg.MaxConns+s.cfg.Reserve {
		return s.closeIdle(count)
	}
	return true
}

// waits returns a command that occupies its connection for as long as the client likes, and so may not
// use the reserve. empty is the body that follows its errors, or nil.
func waits(cmd command, empty any) command {
	return command{
		body: cmd.body,
		run: func(c *conn, h api.RequestHeader, body []byte) (answer, error) {
			if !c.srv.admitWaiting(c) {
				c.srv.logRefusal(c)
				return answer{err: c.srv.limitError(), body: empty}, nil
			}
			defer c.setWaiting(false)
			return cmd.run(c, h, body)
		},
	}
}

// admitWaiting marks a connection as waiting for changes. It returns false if the waiting connections
// of all clients, or of this client, have reached their limit. So waiting connections cannot use up
// Config.Reserve, which is for results of checks and commands of operators.
func (s *Server) admitWaiting(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	// Count only if there are enough connections to reach the lower limit, that of one client. A
	// connection that is waiting already has passed this check.
	limitPossible := len(s.conns) > s.cfg.MaxPerClient
	if limitPossible && !c.isWaiting() {
		all := 0
		own := 0
		for other := range s.conns {
			if !other.isWaiting() {
				continue
			}
			all++
			if other.client == c.client {
				own++
			}
		}
		if all >= s.cfg.MaxConns || own >= s.cfg.MaxPerClient {
			return false
		}
	}

	c.setWaiting(true)
	return true
}

func (c *conn) setWaiting(waiting bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.waiting = waiting
}

func (c *conn) isWaiting() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.waiting || len(c.streams.running) > 0
}

func (s *Server) limitError() error {
	return fmt.Errorf("too many RPC connections are in use: the limits are %d, and %d for one address",
		s.cfg.MaxConns, s.cfg.MaxPerClient)
}

func (s *Server) logRefusal(c *conn) {
	s.cfg.Logger.Warn("Refused client, all connections are in use: "+c.name,
		"limit", s.cfg.MaxConns, "per_client", s.cfg.MaxPerClient)
}

// A connection without room waits refusalTime for its first request, whose answer names the limits.
// Above maxRefusing of them, connections are closed at once.
const (
	refusalTime = 2 * time.Second
	maxRefusing = 64
)

// refuse answers the first request of a connection with an error, and closes it.
func (s *Server) refuse(c *conn) {
	defer s.wg.Done()
	ctx, cancel := context.WithTimeout(s.ctx, refusalTime)
	context.AfterFunc(ctx, c.abort)

	var h api.RequestHeader
	raw, err := c.in.Next(nil, maxHeader)
	if err == nil {
		err = frame.Decode(raw, &h)
	}
	if err == nil {
		c.reply(h.Seq, answer{err: s.limitError()})
		c.linger()
	}
	cancel()

	s.mu.Lock()
	defer s.mu.Unlock()
	s.refusing--
}

// evictionLogPause is the minimum time between two log messages about closed idle connections.
const evictionLogPause = time.Minute

// perClient counts the connections of each client. The caller holds s.mu.
func (s *Server) perClient() map[string]int {
	count := map[string]int{}
	for c := range s.conns {
		count[c.client]++
	}
	return count
}

// closeIdle closes one idle connection, and reports whether it did. It prefers the client with the
// most connections, and then the connection that has been idle longest. count has the number of
// connections by client; clients that it lacks are left alone. The caller holds s.mu.
func (s *Server) closeIdle(count map[string]int) bool {
	var victim *conn
	var since time.Time
	for c := range s.conns {
		idle, ok := c.idleSince()
		if !ok || count[c.client] == 0 {
			continue
		}
		if victim != nil {
			hasMore := count[c.client] > count[victim.client]
			winsTie := count[c.client] == count[victim.client] && idle.Before(since)
			if !hasMore && !winsTie {
				continue
			}
		}
		victim = c
		since = idle
	}

	if victim == nil {
		return false
	}
	if closed := victim.closeIfIdle(); !closed { // a request has just arrived
		return false
	}
	delete(s.conns, victim)

	s.evicted++
	if now := time.Now(); now.Sub(s.evictionLogged) >= evictionLogPause {
		s.cfg.Logger.Warn("Closed the longest idle client to make room: "+victim.name,
			"idle", now.Sub(since).Round(time.Millisecond),
			"connections", len(s.conns)+1, "closed", s.evicted)
		s.evictionLogged = now
		s.evicted = 0
	}
	return true
}

// setIdle notes that the connection waits for a request, or has one. It returns false if the
// connection was closed in the meantime.
func (c *conn) setIdle(idle bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idle = time.Time{}
	if idle {
		c.idle = time.Now()
	}
	return !c.closing
}

// idleSince returns since when the connection has had no request; ok is false if it has
// one, or streams and queries.
func (c *conn) idleSince() (since time.Time, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.idle, !c.idle.IsZero() && c.streams.tasks == 0
}

// closeIfIdle closes the connection unless a request has just arrived.
func (c *conn) closeIfIdle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.idle.IsZero() || c.streams.tasks > 0 {
		return false
	}
	c.closing = true
	c.abort()
	return true
}
