package gossip_test

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/gossip/gossip/agent/internal/cluster/core"
	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/internal/view"
)

// cluster has members in a synctest bubble, on a network in memory with a latency of about half a
// millisecond.
type cluster struct {
	t     *testing.T
	net   *simnet.Network
	nodes []*node
	done  chan struct{} // closed by stop

	change func(*gossip.Config) // may be nil

	mu    sync.Mutex
	heard map[string][]time.Time // of each user event, when members got it
	gone  []string               // "observer member" for each detected failure
}

type node struct {
	core   *core.Core
	gossip *gossip.Gossip
	view   *view.Store
}

func addr(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, byte(i >> 8), byte(i)}), 7946)
}

func startCluster(t *testing.T, n int, profile string) *cluster {
	t.Helper()
	c := &cluster{
		t: t, done: make(chan struct{}), heard: map[string][]time.Time{},
		net: simnet.New(simnet.Options{Seed: 1, Delay: 300 * time.Microsecond, Jitter: 400 * time.Microsecond}),
	}
	for i := range n {
		c.start(i, profile)
	}
	return c
}

func (c *cluster) start(i int, profile string) {
	c.t.Helper()
	name := fmt.Sprintf("n%03d", i)
	ep, err := c.net.Listen(addr(i))
	if err != nil {
		c.t.Fatal(err)
	}
	nd := &node{view: view.NewStore(name)}
	cfg := state.DefaultConfig()
	cfg.EventBuffer = 8192
	nd.core = core.New(core.Config{
		State: state.New(cfg, state.Node{Name: name}), View: nd.view,
		Emit:      func(e event.Event) { c.emit(name, e) },
		Internal:  func(state.InternalQuery) []byte { return nil },
		Reconnect: func(string, netip.AddrPort) {}, Probe: func(netip.AddrPort) {}, Reaped: func(string) {},
		Quit: func(string) {}, Metric: func(state.Metric) {}, Log: hclog.NewNullLogger(),
	})
	settings := gossip.Config{
		Name: name, BindAddr: addr(i).Addr().String(), BindPort: int(addr(i).Port()), Profile: profile, Protocol: 5,
		Meta: []byte{0xff, 0x80}, Inbox: nd.core, Log: hclog.NewNullLogger(), Std: log.New(io.Discard, "", 0), Transport: ep,
	}
	if c.change != nil {
		c.change(&settings)
	}
	if nd.gossip, err = gossip.Start(settings); err != nil {
		c.t.Fatal(err)
	}
	nd.core.Start(nd.gossip)
	if i > 0 {
		if _, err := nd.gossip.Join(context.Background(), []string{addr(0).String()}, false); err != nil {
			c.t.Fatal(err)
		}
		if err := nd.core.Do(context.Background(), state.Joined{}, 0); err != nil {
			c.t.Fatal(err)
		}
	}
	c.nodes = append(c.nodes, nd)
	go nd.exchangeState(c.done)
}

// exchangeState repairs what gossip has missed, in place of package antientropy.
func (nd *node) exchangeState(done <-chan struct{}) {
	for {
		select {
		case <-time.After(15*time.Second + rand.N(30*time.Second)):
		case <-done:
			return
		}
		for _, m := range nd.view.Load().RandomPeers(1, (*view.Member).RunsGossip) {
			nd.gossip.Exchange(m.Name, m.AddrPort().String())
		}
	}
}

func (c *cluster) emit(at string, e event.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch e := e.(type) {
	case *event.User:
		c.heard[e.Name] = append(c.heard[e.Name], time.Now())
	case *event.Member:
		for _, m := range e.Members {
			if e.Kind == event.TypeMemberFailed {
				c.gone = append(c.gone, at+" saw "+m.Name+" fail")
			}
		}
	}
}

func (c *cluster) stop() {
	close(c.done)
	for _, nd := range c.nodes {
		if err := nd.gossip.Stop(); err != nil {
			c.t.Error(err)
		}
		nd.core.Stop()
	}
	time.Sleep(time.Minute) // memberlist's last probes end
}

// count returns the number of members with a status, as seen by a node.
func (nd *node) count(s view.Status) (n int) {
	for m := range slices.Values(nd.view.Load().Members) {
		if m.Status == s {
			n++
		}
	}
	return n
}

// await returns the time until all nodes except one meet a condition.
func (c *cluster) await(what string, limit time.Duration, without int, ok func(*node) bool) time.Duration {
	c.t.Helper()
	return harness.Within(c.t, limit, 5*time.Millisecond, func() error {
		bad := 0
		for i, nd := range c.nodes {
			if i != without && !ok(nd) {
				bad++
			}
		}
		if bad > 0 {
			return fmt.Errorf("%s: not at %d of %d", what, bad, len(c.nodes))
		}
		return nil
	})
}

func (c *cluster) converge() {
	c.t.Helper()
	for _, nd := range c.nodes[1:] { // in an agent, package antientropy does this
		nd.gossip.Exchange("", addr(0).String())
	}
	c.await("convergence", time.Minute, -1, func(nd *node) bool { return nd.count(view.StatusAlive) == len(c.nodes) })
	time.Sleep(30 * time.Second) // the news of joins is out
}

// isolate separates a node from the others. -1 ends that.
func (c *cluster) isolate(i int) {
	c.net.Partition(func(a netip.AddrPort) int {
		if a == addr(i) {
			return 1
		}
		return 0
	})
}

// fire sends n user events with a pause between them, each from another member. It returns the time
// until the last member got each event.
func (c *cluster) fire(n int, pause, limit time.Duration) (reach []time.Duration) {
	c.t.Helper()
	for i := range n {
		name, start := fmt.Sprintf("e%d", i), time.Now()
		in := state.UserEvent{Name: name, Payload: []byte("0123456789abcdef")}
		if err := c.nodes[i*7%len(c.nodes)].core.Do(context.Background(), in, 0); err != nil {
			c.t.Fatal(err)
		}
		time.Sleep(pause)
		for {
			c.mu.Lock()
			got := slices.Clone(c.heard[name])
			c.mu.Unlock()
			if len(got) == len(c.nodes) {
				reach = append(reach, slices.MaxFunc(got, time.Time.Compare).Sub(start))
				break
			}
			if time.Since(start) > limit {
				c.t.Fatalf("event %d is at %d of %d after %v", i, len(got), len(c.nodes), limit)
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
	slices.Sort(reach)
	return reach
}

// Events arrive twenty times sooner than with Serf's timing, and need no more bytes.
func TestEventsAtOnce(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates a cluster")
	}
	t.Parallel()
	const members, events = 40, 20
	measure := func(profile string) (median time.Duration, bytes uint64) {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t, members, profile)
			defer c.stop()
			c.converge()
			quietLog := c.net.Counters()
			time.Sleep(events * 3 * time.Second)
			before := c.net.Counters()
			reach := c.fire(events, 3*time.Second, time.Minute)
			after := c.net.Counters()
			median = reach[len(reach)/2]
			const head = 42 // Ethernet, IP and UDP
			bytes = after.PacketBytes + head*after.Packets - before.PacketBytes - head*before.Packets -
				(before.PacketBytes + head*before.Packets - quietLog.PacketBytes - head*quietLog.Packets)
		})
		return median, bytes / members / events
	}
	ours, bytes := measure("lan")
	serf, serfBytes := measure("serf-lan")
	t.Logf("median %v, %d bytes per event and member; Serf's way %v, %d bytes", ours, bytes, serf, serfBytes)
	if ours*20 > serf {
		t.Errorf("an event takes %v, Serf's way %v", ours, serf)
	}
	if bytes > serfBytes {
		t.Errorf("an event costs %d bytes per member, Serf's way %d", bytes, serfBytes)
	}
}

// A member receives an event from the sender and from the previous member in the ring. Further copies
// share packets with probes.
func TestEventNeedsTwoPackets(t *testing.T) {
	t.Parallel()
	const members, events = 20, 20
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, members, "lan")
		defer c.stop()
		c.converge()
		start := c.net.Counters().Packets
		time.Sleep(events * time.Second)
		before := c.net.Counters().Packets
		c.fire(events, time.Second, time.Minute)
		if n := float64(c.net.Counters().Packets-before-(before-start)) / members / events; n > 2.5 {
			t.Errorf("%.1f packets for each event and member", n)
		}
	})
}

// A member misses both packets of an event, and the sender ends before its next gossip round.
func TestProbesCarryEvents(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 20, "lan")
		defer c.stop()
		c.converge()
		c.isolate(9)
		time.AfterFunc(20*time.Millisecond, func() {
			_ = c.nodes[0].gossip.Stop()
			c.isolate(-1)
		})
		c.fire(1, time.Second, 2*time.Second)
	})
}

func TestEventsDespiteLoss(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 30, "lan")
		defer c.stop()
		c.converge()
		c.net.Loss(0.1)
		reach := c.fire(50, 500*time.Millisecond, 2*time.Minute)
		t.Logf("median %v, worst %v", reach[len(reach)/2], reach[len(reach)-1])
		if median := reach[len(reach)/2]; median > 500*time.Millisecond {
			t.Errorf("median %v", median)
		}
	})
}

var (
	stalls = flag.Int("stalls", 5, "how often a member stands still in TestStallIsNoFailure")
	stall  = flag.Duration("stall", 2500*time.Millisecond, "and for how long")
)

// If a member stops for a moment, it is not marked as failed, even with packet loss. This depends
// on chance: about one of 300 stalls causes a failure. Two of five would be an error.
func TestStallIsNoFailure(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates a cluster")
	}
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 30, "lan")
		defer c.stop()
		c.converge()
		c.net.Loss(0.05)
		failed := 0
		for i := range *stalls {
			c.net.Freeze(addr(1+i*7%29), *stall)
			time.Sleep(40 * time.Second)
			c.mu.Lock()
			if len(c.gone) > 0 {
				failed++
			}
			c.gone = nil
			c.mu.Unlock()
		}
		if failed > *stalls/5 {
			t.Errorf("%d of %d stalls of %v were taken for failures", failed, *stalls, *stall)
		}
	})
}

// The sum follows updates, refutations and failures.
func TestIncarnationSum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, "lan")
		defer c.stop()
		c.converge()
		a, b := c.nodes[0].gossip, c.nodes[1].gossip
		for step, change := range []func(){
			func() {},
			func() { _ = b.UpdateMeta([]byte{0xff, 0x80}, time.Second) },
			func() {
				incarnation, _ := b.Incarnation("n000")
				b.MarkFailed("n000", incarnation, "test")
			},
			func() { _ = c.nodes[2].gossip.Stop() },
		} {
			before := a.IncarnationSum()
			change()
			for range 3000 {
				time.Sleep(10 * time.Millisecond)
				synctest.Wait()
				var want uint32
				for _, name := range []string{"n000", "n001", "n002"} {
					n, _ := a.Incarnation(name)
					want += n
				}
				if got := a.IncarnationSum(); got != want {
					t.Fatalf("step %d: got %d, want %d", step, got, want)
				}
			}
			if step > 0 && a.IncarnationSum() == before {
				t.Errorf("step %d has changed nothing", step)
			}
		}
	})
}

// After a pause, an agent reports a failure only if the member has no newer incarnation.
func TestFailureAfterPause(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, "wan") // its probes tolerate the isolation
		defer c.stop()
		c.converge()
		observer, member := c.nodes[0].gossip, c.nodes[1].gossip
		failsAfterPause := func() bool {
			incarnation, _ := observer.Incarnation("n001")
			observer.EndPause()
			observer.MarkFailed("n001", incarnation, "test")
			time.Sleep(5 * time.Second)
			c.mu.Lock()
			defer c.mu.Unlock()
			return slices.Contains(c.gone, "n000 saw n001 fail")
		}
		c.isolate(0)
		if err := member.UpdateMeta([]byte{0xff, 0x80}, time.Second); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		c.isolate(-1)
		if failsAfterPause() {
			t.Error("a member whose refutation was lost is marked as failed")
		}
		_ = member.Stop()
		if !failsAfterPause() {
			t.Error("a stopped member is not marked as failed")
		}
	})
}

func TestOverloadedAgentsSuspectNoSlowMember(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 4, "lan")
		defer c.stop()
		c.converge()
		before := c.nodes[0].gossip.IncarnationSum()
		c.net.DelayAt(addr(1), time.Second)
		for range 100 {
			for _, nd := range c.nodes {
				nd.gossip.Overloaded()
			}
			time.Sleep(200 * time.Millisecond)
		}
		c.net.DelayAt(addr(1), 0)
		time.Sleep(20 * time.Second)
		if after := c.nodes[0].gossip.IncarnationSum(); after != before {
			t.Errorf("%d suspicions were refuted", after-before)
		}
		if score := c.nodes[0].gossip.HealthScore(); score != 0 {
			t.Errorf("the health score is still %d", score)
		}
	})
}

// A failure, a leave and a join reach all members in time.
func TestNewsOfMembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 30, "lan")
		defer c.stop()
		c.converge()
		const failures = 13
		var took []time.Duration
		for i := range failures {
			victim := 29 - i
			if err := c.nodes[victim].gossip.Stop(); err != nil {
				t.Fatal(err)
			}
			took = append(took, c.await("failure", time.Minute, victim, func(nd *node) bool { return nd.count(view.StatusFailed) == i+1 }))
			c.nodes[victim].core.Stop()
			c.nodes = c.nodes[:victim]
			time.Sleep(5 * time.Second)
		}
		slices.Sort(took)
		if took[failures/2] > 5*time.Second {
			t.Errorf("a failure takes %v", took)
		}
		left := len(c.nodes) - 1
		last := c.nodes[left]
		start := time.Now()
		if err := last.core.Do(context.Background(), state.LeaveBegin{}, 5*time.Second); err != nil {
			t.Fatal(err)
		}
		if err := last.gossip.Leave(5 * time.Second); err != nil {
			t.Fatal(err)
		}
		c.await("leave", time.Minute, left, func(nd *node) bool { return nd.count(view.StatusLeft) == 1 })
		leave := time.Since(start)
		start = time.Now()
		c.start(100, "lan")
		c.await("join", time.Minute, left, func(nd *node) bool { return nd.count(view.StatusAlive) == left+1 })
		t.Logf("failures %v, leave %v, join %v", took, leave, time.Since(start))
		if join := time.Since(start); leave > 500*time.Millisecond || join > 300*time.Millisecond {
			t.Errorf("a leave takes %v, a join %v", leave, join)
		}
	})
}

// A member changes to Serf and back, so quickly that it is never marked as failed.
func TestQuickMigration(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, "lan")
		defer c.stop()
		c.converge()
		await := func(gossipAgent bool) {
			c.await("new version", time.Second, 2, func(nd *node) bool {
				m, ok := nd.view.Load().Member("n002")
				return ok && m.RunsGossip() == gossipAgent
			})
		}
		_ = c.nodes[2].gossip.Stop()
		cfg := memberlist.DefaultLANConfig()
		cfg.Name, cfg.LogOutput, cfg.Delegate = "n002", io.Discard, serfDelegate{}
		cfg.DelegateProtocolMin, cfg.DelegateProtocolMax, cfg.DelegateProtocolVersion = 2, 5, 5
		var err error
		if cfg.Transport, err = c.net.Listen(addr(2)); err != nil {
			t.Fatal(err)
		}
		serf, err := memberlist.Create(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := serf.Join([]string{addr(0).String()}); err != nil {
			t.Error(err)
		}
		await(false)
		_ = serf.Shutdown()
		c.start(2, "lan")
		await(true)
	})
}

// serfDelegate has the tags of the other members, and ignores all messages.
type serfDelegate struct{}

func (serfDelegate) NodeMeta(int) []byte             { return []byte{0xff, 0x80} }
func (serfDelegate) NotifyMsg([]byte)                {}
func (serfDelegate) GetBroadcasts(int, int) [][]byte { return nil }
func (serfDelegate) LocalState(bool) []byte          { return nil }
func (serfDelegate) MergeRemoteState([]byte, bool)   {}
