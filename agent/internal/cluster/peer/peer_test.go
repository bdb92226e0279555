package peer_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/peer"
	"github.com/gossip/gossip/agent/internal/wire"
)

// network connects peers. lose selects messages to drop.
type network struct {
	peers map[string]*peer.Peer
	lose  func(to string, msg []byte, stream bool) bool
	cut   string // "ab" drops everything between a and b

	mu   sync.Mutex
	sent []sent
}

type sent struct {
	to     string
	size   int
	stream bool
	answer bool
}

func (n *network) deliver(to string, msg []byte, stream bool) error {
	n.mu.Lock()
	n.sent = append(n.sent, sent{to, len(msg), stream, wire.Type(msg[0]) == wire.TypeAnswer})
	n.mu.Unlock()
	if n.lose != nil && n.lose(to, msg, stream) {
		if stream {
			return errors.New("connection refused")
		}
		return nil
	}
	if p := n.peers[to]; p != nil {
		p.Receive(msg)
	}
	return nil
}

// port is the connection of a peer to the network.
type port struct {
	*network
	self string
}

func (p port) Send(_ netip.AddrPort, node string, msg []byte) error {
	if p.cut == p.self+node || p.cut == node+p.self {
		return nil
	}
	return p.deliver(node, msg, false)
}

func (p port) SendReliable(_ netip.AddrPort, node string, msg []byte) error {
	return p.deliver(node, msg, true)
}

func (n *network) all() []sent {
	n.mu.Lock()
	defer n.mu.Unlock()
	return append([]sent(nil), n.sent...)
}

// These are kinds of requests. The peers support all but the last.
const (
	kindEcho = 1
	kindLong = 2
	kindNo   = 3
	kindHuge = 4
	kindNone = 9
)

// pair returns the peers a and b. end stops them and a third one, c. The member stock does not
// support requests.
func pair() (a, b *peer.Peer, n *network, end func()) {
	n = &network{peers: map[string]*peer.Peer{}}
	for _, name := range []string{"a", "b", "c"} {
		p := newPeer(name)
		p.Start(port{n, name})
		n.peers[name] = p
	}
	return n.peers["a"], n.peers["b"], n, func() {
		n.peers["a"].Stop()
		n.peers["b"].Stop()
		n.peers["c"].Stop()
	}
}

// newPeer returns a peer that answers requests of all kinds but kindNone.
func newPeer(name string) *peer.Peer {
	p := peer.New(peer.Config{Self: name, Find: func(name string) (peer.Member, bool) {
		switch name {
		case "a", "b", "c", "gone":
			return peer.Member{GossipAgent: true}, true
		case "stock":
			return peer.Member{}, true
		}
		return peer.Member{}, false
	}})
	p.Handle(kindEcho, func(from string, body []byte, _ int) ([]byte, error) {
		return fmt.Appendf(nil, "%s to %s: %s", from, name, body), nil
	})
	p.Handle(kindLong, func(string, []byte, int) ([]byte, error) { return bytes.Repeat([]byte{'x'}, 900), nil })
	p.Handle(kindHuge, func(string, []byte, int) ([]byte, error) { return make([]byte, 2000), nil })
	p.Handle(kindNo, func(string, []byte, int) ([]byte, error) { return nil, errors.New("not today") })
	return p
}

func TestAsk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, _, n, end := pair()
		defer end()
		for _, tt := range []struct {
			to     string
			kind   uint8
			o      peer.Options
			body   string
			err    error
			errHas string
		}{
			{to: "b", kind: kindEcho, body: "a to b: hi"},
			{to: "b", kind: kindEcho, o: peer.Options{ByStream: true}, body: "a to b: hi"},
			{to: "b", kind: kindEcho, o: peer.Options{AnswerByStream: true}, body: "a to b: hi"},
			{to: "b", kind: kindEcho, o: peer.Options{Length: 1000, SameLength: true}, body: "a to b: hi"},
			{to: "a", kind: kindEcho, body: "a to a: hi"},
			{to: "b", kind: kindLong, body: strings.Repeat("x", 900)},
			{to: "b", kind: kindLong, o: peer.Options{Length: 100}, errHas: "too long"},
			{to: "b", kind: kindHuge, errHas: "too long"},
			{to: "b", kind: kindNo, errHas: "not today"},
			{to: "a", kind: kindNo, errHas: "not today"},
			{to: "b", kind: kindNone, err: peer.ErrUnknownKind},
			{to: "a", kind: kindNone, err: peer.ErrUnknownKind},
			{to: "gone", kind: kindEcho, err: peer.ErrNoAnswer},
			{to: "stock", kind: kindEcho, err: peer.ErrStock},
			{to: "nobody", kind: kindEcho, err: peer.ErrUnknownMember},
		} {
			r, err := a.Ask(t.Context(), tt.to, tt.kind, []byte("hi"), tt.o)
			good := err == nil && string(r.Body) == tt.body
			switch {
			case tt.err != nil:
				good = errors.Is(err, tt.err)
			case tt.errHas != "":
				good = err != nil && strings.Contains(err.Error(), tt.errHas)
			}
			if !good {
				t.Errorf("%+v: got %q, %v", tt, r.Body, err)
			}
		}
		asked := 0 // bytes that wait for an answer: no answer is longer than its request
		for _, s := range n.all() {
			switch {
			case s.to == "stock":
				t.Error("a stock agent was sent something")
			case s.answer && s.size > asked:
				t.Errorf("an answer of %d bytes to a request of %d", s.size, asked)
			case !s.answer:
				asked = s.size
			}
		}
	})
}

// TestAskLarge: a member that proves its address gets long answers, also after the other agent was restarted.
func TestAskLarge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, _, n, end := pair()
		defer end()
		long := strings.Repeat("x", 100_000)
		for range 2 {
			if got, err := a.AskLarge(t.Context(), "b", kindEcho, []byte(long)); err != nil || string(got.Body) != "a to b: "+long {
				t.Errorf("got %d bytes, %v", len(got.Body), err)
			}
			if got, err := a.AskLarge(t.Context(), "b", kindHuge, nil); err != nil || len(got.Body) != 2000 {
				t.Errorf("got %d bytes, %v; want 2000", len(got.Body), err)
			}
			n.peers["b"].Stop()
			n.peers["b"] = newPeer("b")
			n.peers["b"].Start(port{n, "b"})
		}
		// Without a valid token, the answer is short.
		n.mu.Lock()
		n.sent = nil
		n.mu.Unlock()
		forged := wire.Request{ID: 1, Kind: kindHuge, Flags: wire.FlagByStream | wire.FlagToken, From: "a", Body: []byte("12345678")}
		n.peers["b"].Receive(forged.Encode(0))
		synctest.Wait()
		for _, s := range n.all() {
			if s.size > len(forged.Encode(0)) {
				t.Errorf("an answer of %d bytes to a forged request", s.size)
			}
		}
	})
}

// TestTokenOfAnotherAddress: a member cannot get a token and then announce another address, so that long answers go there.
func TestTokenOfAnotherAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		address := netip.MustParseAddrPort("192.0.2.1:7946")
		n := &network{peers: map[string]*peer.Peer{}}
		p := peer.New(peer.Config{Self: "a", Find: func(string) (peer.Member, bool) {
			return peer.Member{Addr: address, GossipAgent: true}, true
		}})
		p.Handle(kindHuge, func(string, []byte, int) ([]byte, error) { return make([]byte, 2000), nil })
		p.Start(port{n, "a"})
		defer p.Stop()
		var token []byte
		largest := 0
		n.lose = func(_ string, msg []byte, _ bool) bool {
			if a, err := wire.DecodeAnswer(msg); err == nil && token == nil {
				token = bytes.Clone(a.Body)
			}
			largest = max(largest, len(msg))
			return true
		}
		send := func(kind uint8, flags uint8, body []byte) {
			req := wire.Request{ID: 1, Kind: kind, Flags: flags, From: "evil", Body: body}
			p.Receive(req.Encode(200))
			synctest.Wait()
		}
		const kindToken = 254
		send(kindToken, 0, nil)
		send(kindHuge, wire.FlagByStream|wire.FlagToken, token)
		if largest < 2000 {
			t.Errorf("with a token: an answer of %d bytes", largest)
		}
		largest, address = 0, netip.MustParseAddrPort("203.0.113.1:7946")
		send(kindHuge, wire.FlagByStream|wire.FlagToken, token)
		if largest > 200 {
			t.Errorf("after a change of the address: an answer of %d bytes", largest)
		}
	})
}

func TestLostPackets(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, _, n, end := pair()
		defer end()
		left := 2
		n.lose = func(to string, _ []byte, _ bool) bool {
			left--
			return left >= 0
		}
		start := time.Now()
		if r, err := a.Ask(t.Context(), "b", kindEcho, nil, peer.Options{}); err != nil || r.Received.Sub(r.Sent) != 0 {
			t.Errorf("got %+v, %v", r, err)
		}
		if took := time.Since(start); took != 900*time.Millisecond {
			t.Errorf("two lost packets took %v", took)
		}
		n.lose = func(string, []byte, bool) bool { return true }
		if _, err := a.Ask(t.Context(), "b", kindEcho, nil, peer.Options{ByStream: true}); err == nil || !strings.Contains(err.Error(), "refused") {
			t.Errorf("TCP: got %v", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		if _, err := a.Ask(ctx, "b", kindEcho, nil, peer.Options{}); !errors.Is(err, peer.ErrNoAnswer) || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v", err)
		}
	})
}

// A flood of forged requests uses up only the rate of the member that it names.
func TestFlood(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, b, n, end := pair()
		defer end()
		for i := range 5000 {
			for _, from := range []string{"a", "nobody", "stock", ""} {
				b.Receive((&wire.Request{ID: uint64(i), Kind: kindEcho, From: from}).Encode(100))
			}
			synctest.Wait()
		}
		if got := len(n.all()); got == 0 || got > 200 {
			t.Errorf("%d answers at once", got)
		}
		for _, s := range n.all() {
			if s.to != "a" {
				t.Errorf("%q got an answer", s.to)
			}
		}
		time.Sleep(time.Second) // virtual
		if _, err := a.Ask(t.Context(), "b", kindEcho, nil, peer.Options{}); err != nil {
			t.Errorf("after the flood: %v", err)
		}
		// Unsolicited and damaged messages are dropped.
		a.Receive((&wire.Answer{ID: 5}).Encode(0))
		a.Receive([]byte{byte(wire.TypeAnswer)})
		a.Receive([]byte{byte(wire.TypeRequest), 1})
		a.Receive(nil)
	})
}

func TestStopEndsRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, _, _, end := pair()
		defer end()
		result := make(chan error)
		go func() {
			_, err := a.Ask(context.Background(), "gone", kindEcho, nil, peer.Options{Wait: time.Hour})
			result <- err
		}()
		synctest.Wait()
		a.Stop()
		if err := <-result; !errors.Is(err, peer.ErrStopped) {
			t.Errorf("got %v", err)
		}
		if _, err := a.Ask(context.Background(), "b", kindEcho, nil, peer.Options{ByStream: true}); !errors.Is(err, peer.ErrStopped) {
			t.Errorf("late: got %v", err)
		}
		a.Stop()
	})
}

// TestVia: a request reaches a member through another one.
func TestVia(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, _, n, end := pair()
		defer end()
		n.cut = "ab"
		if _, err := a.Ask(t.Context(), "b", kindEcho, nil, peer.Options{}); !errors.Is(err, peer.ErrNoAnswer) {
			t.Fatalf("directly: got %v", err)
		}
		for kind, want := range map[uint8]string{kindEcho: "c to b: hi", kindNo: "", kindNone: ""} {
			r, err := a.Ask(t.Context(), "b", kind, []byte("hi"), peer.Options{Via: "c"})
			if string(r.Body) != want && want != "" || errors.Is(err, peer.ErrNoAnswer) {
				t.Errorf("kind %d: got %q, %v", kind, r.Body, err)
			}
		}
		if _, err := a.Ask(t.Context(), "gone", kindEcho, nil, peer.Options{Via: "c"}); !errors.Is(err, peer.ErrNoAnswer) {
			t.Errorf("a dead member: got %v", err)
		}
		if _, err := a.Ask(t.Context(), "stock", kindEcho, nil, peer.Options{Via: "c"}); !errors.Is(err, peer.ErrStock) {
			t.Errorf("a stock member: got %v", err)
		}
	})
}

// TestWrongMember: answers of another agent at the member's address are rejected.
func TestWrongMember(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a, b, n, end := pair()
		defer end()
		n.peers["gone"] = b
		_, err := a.Ask(t.Context(), "gone", kindEcho, nil, peer.Options{})
		var wrong *peer.WrongMemberError
		if !errors.As(err, &wrong) || wrong.Answered != "b" || wrong.Asked != "gone" {
			t.Errorf("got %v", err)
		}
	})
}
