package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/examples/internal/load"
	"github.com/gossip/gossip/examples/tests/internal/static"
)

// sendPair sends the next request of a route through gossip and through the twin at once, and
// records both results in r.pairs.
func (t *twin) sendPair(r *route) {
	var n int
	var work time.Duration
	t.update(func() {
		n = len(r.pairs)
		work = t.work
		r.pairs = append(r.pairs, static.Pair{{Start: t.now()}, {Start: t.now()}})
	})

	var sides sync.WaitGroup
	for _, side := range static.Sides {
		sides.Go(func() {
			var server string
			var err error
			if r.isHTTP() {
				server, err = t.call(r, side, n, work)
			} else {
				err = t.writeKey(r, side, n)
			}
			t.update(func() {
				q := &r.pairs[n][side]
				q.End = t.now()
				q.Server = server
				q.Err = err
			})
		})
	}
	sides.Wait()
}

// call sends the nth HTTP request of a route to one side, and returns the host that has answered.
// The server spends the time work on it. Without a proxy, the client takes its addresses in turn.
func (t *twin) call(r *route, side static.Side, n int, work time.Duration) (string, error) {
	var addrs []string
	port := r.port
	switch {
	case r.listen != 0: // through a proxy on edge
		addrs = []string{"127.0.0.1"}
		port = r.listen
	case side == static.Gossip: // by name
		addrs = t.edge.ns.lookUp(r.service + ".service")
		slices.Sort(addrs)
	default: // by fixed addresses
		for _, m := range t.instances(r) {
			addrs = append(addrs, m.addr)
		}
	}
	if len(addrs) == 0 {
		return "", errors.New("no address")
	}

	port += int(side) // the twin has the next higher port
	request := load.Request{URL: fmt.Sprintf("http://%s:%d/?work=%s", addrs[n%len(addrs)], port, work)}
	// Long requests, and two of five others, are POSTs. Five is no multiple of 2, 3 or 4 instances,
	// so each instance gets both methods.
	if n%5 < 2 || work > 0 {
		request.Method = http.MethodPost
	}
	client := t.edge.ns.client()
	client.Timeout = static.ClientTimeout + work
	result := request.Send(context.Background(), client)
	if result.Err != nil {
		return "", result.Err
	}
	return result.Body, nil
}

// keyOf returns the key of a request. The text after the number spreads the keys over a ring.
func keyOf(n int) string { return fmt.Sprintf("%d-key-%d-of-a-twin", n, n) }

// writeKey adds the name of a side to a new key. So both sides write to the same place in a ring.
func (t *twin) writeKey(r *route, side static.Side, n int) error {
	command := redisCommand("SADD", keyOf(n), side.String())
	want := ":1\r\n"
	if r.row == static.Memcached {
		command = fmt.Sprintf("add %s 0 0 1 noreply\r\n-\r\nappend %[1]s 0 0 %d\r\n%s\r\n",
			keyOf(n), len(side.String()), side)
		want = "STORED\r\n"
	}
	reply, err := r.pools[side].exchange(t.edge.ns, r.listen+int(side), command, oneLine)
	if err == nil && reply != want {
		return errors.New(strings.TrimSpace(reply))
	}
	return err
}

// readBack marks the acknowledged writes that a new client does not find. The clients have stopped.
func (t *twin) readBack(r *route) {
	if r.isHTTP() {
		return
	}
	for _, side := range static.Sides {
		var p pool
		for n := range r.pairs {
			if q := &r.pairs[n][side]; q.Err == nil {
				found := t.findKey(&p, r, side, n)
				if !found { // try again, because one timeout is no loss
					found = t.findKey(&p, r, side, n)
				}
				q.Lost = !found
			}
		}
	}
}

// findKey reports whether the nth key has the name of the side. It reads through the proxy of that
// side, except that it asks the primary directly.
func (t *twin) findKey(p *pool, r *route, side static.Side, n int) bool {
	ns := t.edge.ns
	port := r.listen + int(side)
	command := redisCommand("SISMEMBER", keyOf(n), side.String())
	isLast := oneLine
	want := ":1\r\n"
	switch r.row {
	case static.Primary:
		ns = t.primary.ns
		port = r.port
	case static.Memcached:
		command = "get " + keyOf(n) + "\r\n"
		want = side.String()
		isLast = func(line string) bool { return line == "END\r\n" || strings.Contains(line, "ERROR") }
	}

	reply, err := p.exchange(ns, port, command, isLast)
	// The reply of memcached repeats the key, which itself contains "twin".
	return err == nil && strings.Contains(strings.ReplaceAll(reply, keyOf(n), ""), want)
}

func redisCommand(words ...string) string {
	command := fmt.Sprintf("*%d\r\n", len(words))
	for _, word := range words {
		command += fmt.Sprintf("$%d\r\n%s\r\n", len(word), word)
	}
	return command
}

func oneLine(string) bool { return true }

// pool keeps one idle connection. Like the pools of applications, it drops a connection that the
// server has closed, and keeps one that has returned an error message.
type pool struct {
	mu   sync.Mutex
	idle net.Conn
}

// swap makes conn the idle connection, and returns the previous one. Both may be nil.
func (p *pool) swap(conn net.Conn) net.Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.idle
	p.idle = conn
	return old
}

// exchange sends a command to a port on loopback, and returns the lines of the reply, up to the one
// for which isLast is true. After a complete reply, the connection returns to the pool.
func (p *pool) exchange(ns *namespace, port int, command string, isLast func(line string) bool) (reply string, err error) {
	conn := p.swap(nil)
	if conn != nil && closedByPeer(conn) {
		conn.Close()
		conn = nil
	}
	if conn == nil {
		if conn, err = ns.dial(context.Background(), "tcp", fmt.Sprint("127.0.0.1:", port)); err != nil {
			return "", err
		}
	}

	_ = conn.SetDeadline(time.Now().Add(static.ClientTimeout))
	if _, err := io.WriteString(conn, command); err != nil {
		conn.Close()
		return "", err
	}

	lines := bufio.NewReader(conn)
	for {
		line, err := lines.ReadString('\n')
		reply += line
		if err != nil {
			conn.Close()
			return reply, err
		}
		if isLast(line) {
			break
		}
	}

	if displaced := p.swap(conn); displaced != nil {
		displaced.Close()
	}
	return reply, nil
}
