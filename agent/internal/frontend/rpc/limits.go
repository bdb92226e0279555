package rpc

import (
	"context"
	"fmt"
	"net"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/api/frame"
)

// clientOf returns the key for counting connections: the IP address of the client.
func clientOf(nc net.Conn) string {
	addr := nc.RemoteAddr().String()
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}

// admit adds a connection, or returns false if there is no room for it. At a limit, the longest idle connection of the client with the
// most connections is closed: clients that keep connections open, or forget them, must not lock out others. The caller holds s.mu.
func (s *Server) admit(c *conn) bool {
	if len(s.conns) >= s.cfg.MaxPerClient { // below that, no limit can be reached
		count := s.perClient()
		switch {
		case count[c.client] >= s.cfg.MaxPerClient+s.cfg.Reserve:
			count = map[string]int{c.client: count[c.client]} // it makes room for itself
		case len(s.conns) < s.cfg.MaxConns+s.cfg.Reserve:
			count = nil
		}
		if count != nil && !s.closeIdle(count) {
			return false
		}
	}
	s.conns[c] = struct{}{}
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

// admitWaiting marks a connection as waiting, unless the others that wait have reached a limit.
func (s *Server) admitWaiting(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.conns) > s.cfg.MaxPerClient && !c.isWaiting() {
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
	return fmt.Errorf("too many RPC connections are in use: the limits are %d, and %d for one address", s.cfg.MaxConns, s.cfg.MaxPerClient)
}

func (s *Server) logRefusal(c *conn) {
	s.cfg.Logger.Warn("Refused client, all connections are in use: "+c.name, "limit", s.cfg.MaxConns, "per_client", s.cfg.MaxPerClient)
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
	if raw, err := c.in.Next(nil, maxHeader); err == nil && frame.Decode(raw, &h) == nil {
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

// closeIdle closes the longest idle connection of the client with the most connections that has any; clients without a count are
// left alone. The caller holds s.mu.
func (s *Server) closeIdle(count map[string]int) bool {
	var victim *conn
	var since time.Time
	for c := range s.conns {
		idle, ok := c.idleSince()
		if !ok || count[c.client] == 0 {
			continue
		}
		if victim == nil || count[c.client] > count[victim.client] || count[c.client] == count[victim.client] && idle.Before(since) {
			victim = c
			since = idle
		}
	}
	if victim == nil || !victim.closeIfIdle() {
		return false
	}
	delete(s.conns, victim)
	s.evicted++
	if now := time.Now(); now.Sub(s.evictionLogged) >= evictionLogPause {
		s.cfg.Logger.Warn("Closed the longest idle client to make room: "+victim.name, "idle", now.Sub(since).Round(time.Millisecond),
			"connections", len(s.conns)+1, "closed", s.evicted)
		s.evictionLogged = now
		s.evicted = 0
	}
	return true
}

// setIdle notes that the connection waits for a request, or has one. It returns false if the connection was closed in the meantime.
func (c *conn) setIdle(idle bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idle = time.Time{}
	if idle {
		c.idle = time.Now()
	}
	return !c.closing
}

// idleSince returns since when the connection has had no request; ok is false if it has one, or streams and queries.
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
