package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/logs"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/internal/view"
)

// bubble has members on a network in memory.
type bubble struct {
	t      *testing.T
	net    *simnet.Network
	agents map[string]*member
}

// member is a Cluster with the events that it has emitted.
type member struct {
	*Cluster
	events *event.Log
	all    *event.Cursor // subscribed before the start

	renamed atomic.Bool
}

func startSimulated(tb testing.TB, network *simnet.Network, addr netip.AddrPort, cfg config.Config, former ...string) *member {
	tb.Helper()
	must := func(_ any, err error) {
		if err != nil {
			tb.Fatal(err)
		}
	}
	must(cfg.Complete())
	c, err := New(context.Background(), cfg, logs.New(logs.Options{Level: hclog.Error}))
	must(nil, err)
	endpoint, err := network.Listen(addr)
	must(nil, err)
	m := &member{Cluster: c, events: event.NewLog(eventTimes)}
	m.all = m.events.Subscribe()
	hooks := Hooks{
		Compared: func(string, bool) {},
		Renamed:  func() { m.renamed.Store(true) },
		Emit:     func(e event.Event) { m.events.Append(e) }, Forget: func(string) {},
		Quit: func(reason error) { tb.Errorf("%s quits: %v", cfg.NodeName, reason) },
	}
	must(nil, c.Open(Place{Addrs: config.Addresses{Bind: addr}, Dir: cfg.DataDir, Transport: endpoint, DNS: zone, FormerNames: former}, hooks))
	must(nil, c.Listen(SavedStore{}, func() StoreState { return StoreState{Decided: true} }))
	must(c.JoinSeeds(tb.Context()))
	return m
}

func (b *bubble) start(name string, addr netip.AddrPort, change func(*config.Config)) *member {
	b.t.Helper()
	cfg := config.Default()
	cfg.NodeName = name
	cfg.LogLevel = "ERR"
	if change != nil {
		change(&cfg)
	}
	b.agents[name] = startSimulated(b.t, b.net, addr, cfg)
	return b.agents[name]
}

func (b *bubble) stop(name string) {
	b.t.Helper()
	if err := b.agents[name].Stop(b.t.Context()); err != nil {
		b.t.Error(err)
	}
	delete(b.agents, name)
}

// end stops all agents. Running probes of memberlist end by themselves.
func (b *bubble) end() {
	for name := range b.agents {
		b.stop(name)
	}
	time.Sleep(2 * time.Minute)
}

// sees waits until each agent that which accepts has n live members. It returns the time that this
// took.
func (b *bubble) sees(alive int, which func(name string) bool, limit time.Duration) time.Duration {
	b.t.Helper()
	start := time.Now()
	for {
		bad := ""
		for name, a := range b.agents {
			if n := a.view.Load().Count(view.StatusAlive); which(name) && n != alive {
				bad = fmt.Sprintf("%s sees %d alive, want %d", name, n, alive)
			}
		}
		if bad == "" {
			return time.Since(start)
		}
		if time.Since(start) > limit {
			b.t.Fatalf("after %v: %s", limit, bad)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// status is a member's status in an agent's view, or "unknown".
func (b *bubble) status(at, name string) string {
	m, ok := b.agents[at].view.Load().Member(name)
	if !ok {
		return "unknown"
	}
	return m.Status.String()
}

func everyone(string) bool { return true }

func nthName(i int) string { return fmt.Sprintf("n%03d", i) }

func nthAddr(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), 7946)
}

// startNth starts an agent that joins agent 0.
func (b *bubble) startNth(i int, change func(*config.Config)) {
	b.start(nthName(i), nthAddr(i), func(cfg *config.Config) {
		if i > 0 {
			cfg.RetryJoin, cfg.RetryInterval = []string{nthAddr(0).String()}, time.Second
		}
		if change != nil {
			change(cfg)
		}
	})
}

// withCluster runs a parallel test with agents that have known each other for a while. They start at
// once, and must know each other after three seconds.
func withCluster(t *testing.T, agents int, change func(*config.Config), test func(*testing.T, *bubble)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &bubble{t: t, net: simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond}), agents: map[string]*member{}}
		defer b.end()
		for i := range agents {
			b.startNth(i, change)
			time.Sleep(time.Millisecond)
		}
		t.Logf("%d agents know each other after %v", agents, b.sees(agents, everyone, 3*time.Second))
		time.Sleep(30 * time.Second)
		test(t, b)
	})
}
