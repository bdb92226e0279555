// Package slowlink is a proxy for the RPC of an agent, for tests of what a client costs. It delays
// both directions, and counts requests and round trips.
package slowlink

import (
	"fmt"
	"math"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/frame"
)

// Cost is what the clients of a Link have needed.
type Cost struct {
	Requests int
	// RoundTrips is the longest chain of requests of which each was sent after the answer to the one
	// before. Without a delay, answers overtake requests that do not wait for them, and it is too high.
	RoundTrips int
	Time       time.Duration
}

// String returns the cost as a cell of a table.
func (c Cost) String() string {
	return fmt.Sprintf("%4d requests, %3d round trips, %5d ms", c.Requests, c.RoundTrips, c.Time.Milliseconds())
}

// Link is the proxy. Connecting to it takes no round trip.
type Link struct {
	// Addr is the address for clients.
	Addr string

	mu       sync.Mutex
	delay    time.Duration // of each direction
	requests int
	trips    int // the highest number of a round trip whose answer has arrived
}

// Start runs a proxy on a loopback port until the test ends.
func Start(t testing.TB, agentAddr string) *Link {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })

	l := &Link{Addr: listener.Addr().String()}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go l.serve(conn, agentAddr)
		}
	}()
	return l
}

// Measure returns the cost of the requests that run sends, with this time for a round trip.
func (l *Link) Measure(roundTrip time.Duration, run func()) Cost {
	l.mu.Lock()
	l.delay = roundTrip / 2
	before := Cost{Requests: l.requests, RoundTrips: l.trips}
	l.mu.Unlock()

	began := time.Now()
	run()
	took := time.Since(began)

	l.mu.Lock()
	defer l.mu.Unlock()
	return Cost{Requests: l.requests - before.Requests, RoundTrips: l.trips - before.RoundTrips, Time: took}
}

// A message is a header or a body on its way.
type message struct {
	bytes []byte
	due   time.Time
	trip  int // the number of its round trip
}

// serve connects a client with the agent until one of them ends.
func (l *Link) serve(client net.Conn, agentAddr string) {
	agent, err := net.Dial("tcp", agentAddr)
	if err != nil {
		_ = client.Close()
		return
	}

	asked := 0 // the latest round trip that has reached the agent on this connection; guarded by mu
	sendRequest := func(m *message) {
		m.trip = l.trips + 1
		var header api.RequestHeader
		if frame.Decode(m.bytes, &header) == nil && header.Command != "" && header.Seq != 0 {
			l.requests++
		}
	}
	deliverRequest := func(m *message) { asked = max(asked, m.trip) }
	sendAnswer := func(m *message) { m.trip = asked }
	deliverAnswer := func(m *message) { l.trips = max(l.trips, m.trip) }

	go l.carry(client, agent, sendRequest, deliverRequest)
	l.carry(agent, client, sendAnswer, deliverAnswer)
}

// carry delays the messages of one direction, and then closes the receiver. It calls send and deliver
// for each message, with mu held.
func (l *Link) carry(from, to net.Conn, send, deliver func(*message)) {
	const inFlight = 1 << 14 // more messages than clients send without waiting
	queue := make(chan *message, inFlight)
	go func() {
		defer close(queue)
		in := frame.NewReader(from)
		for {
			bytes, err := in.Next(nil, math.MaxInt/4)
			if err != nil {
				return
			}
			l.mu.Lock()
			m := &message{bytes: bytes, due: time.Now().Add(l.delay)}
			send(m)
			l.mu.Unlock()
			queue <- m
		}
	}()

	for m := range queue {
		time.Sleep(time.Until(m.due))
		l.mu.Lock()
		deliver(m)
		l.mu.Unlock()
		_, _ = to.Write(m.bytes) // after a failure, the other direction closes the sender
	}
	_ = to.Close()
}
