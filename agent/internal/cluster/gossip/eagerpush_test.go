package gossip

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/wire"
)

func named(names ...string) (list []peer) {
	for _, n := range names {
		list = append(list, peer{name: n, gossipAgent: true})
	}
	return list
}

func TestChoose(t *testing.T) {
	t.Parallel()
	intn := rand.New(rand.NewPCG(1, 2)).IntN
	for _, tc := range []struct {
		self string
		list []peer
		n    int
		next string // must be among the chosen
		want int
	}{
		{"b", nil, 3, "", 0},
		{"b", named("a"), 2, "a", 1},
		{"b", named("a", "c"), 2, "c", 2},
		{"b", named("a", "c", "d", "e"), 1, "c", 1},
		{"b", named("a", "c", "d", "e"), 3, "c", 3},
		{"z", named("a", "c", "d", "e"), 2, "a", 2},
		{"", named("a", "c", "d", "e"), 2, "a", 2},
		{"b", named("a", "c", "d", "e"), 0, "", 0},
	} {
		for range 100 {
			got := choose(tc.list, tc.self, tc.n, intn)
			var names []string
			for _, p := range got {
				names = append(names, p.name)
			}
			slices.Sort(names)
			if len(got) != tc.want || len(slices.Compact(names)) != tc.want || tc.next != "" && !slices.Contains(names, tc.next) {
				t.Fatalf("%s of %v, %d: chose %v", tc.self, tc.list, tc.n, names)
			}
		}
	}
}

// Without packet loss, eager push alone reaches all members, for any random choice.
func TestChoosingReachesAll(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		var all []string
		for i := range 2 + rnd.IntN(100) {
			all = append(all, fmt.Sprintf("n%03d", i))
		}
		reached := map[string]bool{all[0]: true}
		for queue := all[:1]; len(queue) > 0; queue = queue[1:] {
			others := slices.DeleteFunc(named(all...), func(p peer) bool { return p.name == queue[0] })
			for _, p := range choose(others, queue[0], fanout(3, len(others)), rnd.IntN) {
				if !reached[p.name] {
					reached[p.name] = true
					queue = append(slices.Clone(queue), p.name)
				}
			}
		}
		if len(reached) != len(all) {
			t.Fatalf("seed %d: %d of %d", seed, len(reached), len(all))
		}
	}
}

// For each message, an agent sends no more by eager push and gossip than Serf does by gossip.
func TestNoMoreThanSerf(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"lan", "wan"} {
		ours, err := profile(name)
		if err != nil {
			t.Fatal(err)
		}
		serf, err := profile("serf-" + name)
		if err != nil {
			t.Fatal(err)
		}
		for n := 2; n <= 1_000_000; n += 1 + n/50 {
			digits := int(math.Ceil(math.Log10(float64(n + 1))))
			sent := fanout(ours.fanout, n-1) + ours.retransmit*digits
			if most := serf.retransmit * digits; sent > most || serf.fanout != 0 {
				t.Errorf("%s with %d members: %d copies instead of %d", name, n, sent, most)
			}
		}
	}
}

func TestPack(t *testing.T) {
	t.Parallel()
	rnd := rand.New(rand.NewPCG(3, 4))
	for range 200 {
		var msgs [][]byte
		for i := range rnd.IntN(50) {
			size := 1 + rnd.IntN(300)
			if rnd.IntN(20) == 0 {
				size = 2000 // fits no packet
			}
			msgs = append(msgs, bytes.Repeat([]byte{byte(i)}, size))
		}
		var back [][]byte
		groups := pack(msgs, 1000)
		for i, g := range groups {
			batch := wire.Batch(wire.TypeBatch, g)
			if len(g) == 0 || len(g) > 1 && len(batch) > 1000 {
				t.Fatalf("group %d: %d messages of %d bytes", i, len(g), len(batch))
			}
			back = append(back, g...)
		}
		if !slices.EqualFunc(back, msgs, bytes.Equal) {
			t.Fatal("messages got lost or out of order")
		}
		if len(msgs) > 10 && len(groups) > len(msgs)*2/3 {
			t.Errorf("%d groups of %d messages", len(groups), len(msgs))
		}
	}
}

// recorded has the packets of a pusher.
type recorded struct {
	to    string
	msg   []byte
	after time.Duration
}

// push runs a pusher, calls f, and returns the packets and counters. Sending a packet takes a
// millisecond.
func push(t *testing.T, nodes []*memberlist.Node, f func(*eagerPush)) (sent []recorded, counts map[string]int) {
	counts = map[string]int{}
	synctest.Test(t, func(t *testing.T) {
		r := peerList{self: "self"}
		for _, n := range nodes {
			r.put(n)
		}
		start := time.Now()
		p := newEagerPush(&r, 3, 1000, func(to peer, msg []byte) {
			sent = append(sent, recorded{to.name, msg, time.Since(start)})
			time.Sleep(time.Millisecond)
		})
		p.metric = func(name string, n int) { counts[name] += n }
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			p.run(ctx)
		}()
		f(p)
		time.Sleep(time.Minute)
		stop()
		<-done
	})
	return sent, counts
}

func nodes(n int, version uint8) (list []*memberlist.Node) {
	for i := range n {
		list = append(list, &memberlist.Node{
			Name: fmt.Sprintf("v%d-%03d", version, i), Addr: net.IPv4(127, 0, version, byte(i)), Port: 7946, DMax: version,
		})
	}
	return list
}

func message(i int) []byte { return wire.Encode(&wire.Leave{LTime: 1, Node: fmt.Sprintf("m%04d", i)}) }

// messages returns the messages in a packet: one message, or a batch.
func messages(t *testing.T, packet []byte) [][]byte {
	t.Helper()
	if t := wire.Type(packet[0]); t != wire.TypeBatch && t != wire.TypeDirect {
		return [][]byte{packet}
	}
	msgs, err := wire.SplitBatch(packet)
	if err != nil {
		t.Fatal(err)
	}
	return msgs
}

func TestPushAtOnceAndTogether(t *testing.T) {
	t.Parallel()
	const n = 500
	sent, counts := push(t, nodes(12, delegateMax), func(p *eagerPush) {
		for i := range n {
			p.push(message(i), routeRelayed)
		}
	})
	if sent[0].after != 0 {
		t.Errorf("the first packet went out after %v", sent[0].after)
	}
	copies := map[string]int{}
	for _, s := range sent {
		for _, m := range messages(t, s.msg) {
			copies[string(m)]++
		}
		if len(s.msg) > 1000 {
			t.Errorf("a packet of %d bytes", len(s.msg))
		}
	}
	for i := range n {
		if copies[string(message(i))] != 3 {
			t.Fatalf("message %d was sent %d times", i, copies[string(message(i))])
		}
	}
	if len(sent) > 3*n/10 || counts["packets"] != len(sent) || counts["dropped"] != 0 {
		t.Errorf("%d packets for %d messages; counted %v", len(sent), n, counts)
	}
}

func TestPushIsBounded(t *testing.T) {
	t.Parallel()
	const n = 3 * pushQueueDepth
	sent, counts := push(t, nodes(1, delegateMax), func(p *eagerPush) {
		for i := range n {
			p.push(message(i), routeRelayed)
		}
	})
	got := 0
	for _, s := range sent {
		got += len(messages(t, s.msg))
	}
	if got+counts["dropped"] != n || got < pushBurst/2 || got > pushBurst+pushRate {
		t.Errorf("%d of %d were pushed, %v", got, n, counts)
	}
}

// Serf agents get no batches, and few messages.
func TestStockIsSpared(t *testing.T) {
	t.Parallel()
	const seconds = 20
	mixed := append(nodes(10, delegateMax), nodes(10, 5)...)
	sent, _ := push(t, mixed, func(p *eagerPush) {
		for i := range 1000 * seconds {
			if i%100 == 0 {
				time.Sleep(100 * time.Millisecond)
			}
			p.push(message(i), routeRelayed)
		}
	})
	stock := 0
	for _, s := range sent {
		if s.to[1] != '5' {
			continue
		}
		if stock++; wire.Type(s.msg[0]) != wire.TypeLeave {
			t.Fatalf("%s got a message of type %d", s.to, s.msg[0])
		}
	}
	// Ten gossip agents push to ten Serf agents, so each pushes 100 a second.
	if stock < 5*seconds || stock > stockRate*(seconds+60)+stockBurst {
		t.Errorf("%d messages went to Serf's", stock)
	}
}

func TestPushToNobody(t *testing.T) {
	t.Parallel()
	sent, counts := push(t, nil, func(p *eagerPush) { p.push(message(1), routeOwn) })
	if len(sent) != 0 || len(counts) != 0 {
		t.Error(sent, counts)
	}
}

func TestRoster(t *testing.T) {
	t.Parallel()
	r := peerList{self: "v6-001"}
	for _, n := range slices.Backward(append(nodes(5, delegateMax), nodes(4, 5)...)) {
		r.put(n)
	}
	if all, ours := r.size(); all != 8 || ours != 4 {
		t.Errorf("%d members, %d of them ours", all, ours)
	}
	if !slices.IsSortedFunc(r.list, func(a, b peer) int { return bytes.Compare([]byte(a.name), []byte(b.name)) }) {
		t.Error("not in order")
	}
	r.put(&memberlist.Node{Name: "v5-000", Addr: net.ParseIP("::ffff:10.0.0.1"), Port: 1, DMax: delegateMax})
	r.remove("v6-000")
	r.remove("stranger")
	if all, ours := r.size(); all != 7 || ours != 4 {
		t.Errorf("%d members, %d of them ours", all, ours)
	}
	if p := r.choose(100, rand.IntN)[0]; p != (peer{"v5-000", "10.0.0.1:1", true}) {
		t.Errorf("replaced by %+v", p)
	}
}

// Each member gets a message from its sender and, in case a packet is lost, also from the previous
// member.
func TestDirect(t *testing.T) {
	t.Parallel()
	mixed := append(nodes(1, 5), nodes(10, delegateMax)...)
	for _, tc := range []struct {
		name  string
		nodes []*memberlist.Node
		by    route
		size  int
		want  int // packets
		kind  wire.Type
	}{
		{"own", nodes(100, delegateMax), routeOwn, 100, 100, wire.TypeDirect},
		{"own, small cluster", nodes(2, delegateMax), routeOwn, 100, 2, wire.TypeDirect},
		{"from its first sender", nodes(100, delegateMax), routeDirect, 100, 1, wire.TypeDirect},
		{"relayed", nodes(100, delegateMax), routeRelayed, 100, 3, wire.TypeEntry},
		{"large cluster", nodes(200, delegateMax), routeOwn, 100, 3, wire.TypeEntry},
		{"with a Serf agent", mixed, routeOwn, 100, 2, wire.TypeEntry}, // the third is the Serf agent, which gets no entries
		{"fills a packet", nodes(100, delegateMax), routeOwn, 999, 3, wire.TypeEntry},
	} {
		msg := append([]byte{byte(wire.TypeEntry)}, make([]byte, tc.size-1)...)
		sent, _ := push(t, tc.nodes, func(p *eagerPush) {
			p.push(msg, tc.by)
		})
		to := map[string]bool{}
		for _, s := range sent {
			to[s.to] = true
			if got := wire.Type(s.msg[0]); got != tc.kind || !bytes.Equal(messages(t, s.msg)[0], msg) {
				t.Errorf("%s: sent type %d, want %d with the message", tc.name, got, tc.kind)
			}
		}
		if len(sent) != tc.want || len(to) != tc.want {
			t.Errorf("%s: sent %d packets to %d members, want %d", tc.name, len(sent), len(to), tc.want)
		}
	}
}

// Above the maximum rate, messages are pushed to a few members only.
func TestDirectIsBounded(t *testing.T) {
	t.Parallel()
	const n = 2000
	sent, _ := push(t, nodes(100, delegateMax), func(p *eagerPush) {
		for i := range n {
			p.push(message(i), routeOwn)
		}
	})
	direct := 0
	for _, s := range sent {
		if wire.Type(s.msg[0]) == wire.TypeDirect {
			direct += len(messages(t, s.msg))
		}
	}
	if direct < directRate*9/10 || direct > 2*directRate {
		t.Errorf("%d copies were sent to all members, want about %d", direct, directRate)
	}
}

func TestSeen(t *testing.T) {
	t.Parallel()
	s := newSeen()
	for i := range 3 * seenSize {
		by := routeRelayed + route(i%2)
		if !s.receive(message(i), by) {
			t.Fatalf("message %d is new, but was dropped", i)
		}
		if got := s.forward(message(i)); got != by {
			t.Fatalf("message %d arrived by %d, want %d", i, got, by)
		}
	}
	for i := 2*seenSize + 1; i < 3*seenSize; i++ {
		if s.receive(message(i), routeRelayed) {
			t.Fatalf("message %d was forgotten", i)
		}
	}
	if got := s.forward(message(0)); got != routeOwn {
		t.Errorf("the first message is still known: %d", got)
	}
}

func TestPushAll(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name            string
		peers           int
		own             bool
		msgs, size      int
		packets, direct int
	}{
		{"own", 100, true, 5, 100, 100, 100},
		{"none", 100, true, 0, 100, 0, 0},
		{"of others", 100, false, 5, 100, 3, 0},
		{"large cluster", 200, true, 5, 100, 3, 0},
		{"too many packets", 100, true, 6, 600, 18, 0},
		{"fills a packet", 100, true, 1, 999, 3, 0},
	} {
		msg := append([]byte{byte(wire.TypeEntry)}, make([]byte, tc.size-1)...)
		sent, _ := push(t, nodes(tc.peers, delegateMax), func(p *eagerPush) { p.pushAll(slices.Repeat([][]byte{msg}, tc.msgs), tc.own) })
		direct := 0
		for _, s := range sent {
			if wire.Type(s.msg[0]) == wire.TypeDirect {
				direct++
			}
		}
		if len(sent) != tc.packets || direct != tc.direct {
			t.Errorf("%s: %d packets, %d of them direct; want %d and %d", tc.name, len(sent), direct, tc.packets, tc.direct)
		}
	}
}
