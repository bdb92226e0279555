package reconcile_test

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/decide"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
	"github.com/gossip/gossip/lbsync/internal/reconcile"
	"github.com/gossip/gossip/lbsync/internal/record"
)

// caches returns a ring whose member a is in a state.
func caches(state string) []api.Member {
	members := ring(nil)
	a := &members[0]
	a.Tags, a.Registered = nil, []service.Instance{{ID: "mc", Name: "mc", Port: 1, Weight: 100, Status: service.Passing}}
	switch i := &a.Registered[0]; state {
	case "drains":
		i.Drain = true
	case "shuts down":
		i.Drain, i.ShuttingDown = true, true
	case "critical":
		i.Status = service.Critical
	case "failed", "left":
		a.Status, i.Drain, i.ShuttingDown = state, true, true
	case "replaced":
		a.Status, i.Drain, i.ShuttingDown = "failed", true, true
		members = append(members, api.Member{Name: "other", Addr: a.Addr, Port: a.Port, Status: "alive"})
	}
	return members
}

// withRing runs a loop for memcached with further settings of the service, in virtual time.
func withRing(t *testing.T, settings string, test func(*testing.T, *reconcile.Loop, *fakeSource, *fakeTarget)) {
	cfg, err := config.Load(lbtest.Write(t, t.TempDir(), "lbsync.hcl", `
state_dir = "state"
source "gossip" { resync = "1h" }
service "mc" {
  endpoint { allow_loopback = true }
  `+settings+`
}
target "twemproxy" "cache" {
  file { dest = "pools.yml" }
  restart { command = ["true"] }
  pool "mc" {
    service = "mc"
    listen  = "127.0.0.1:22121"
  }
}
`))
	if err != nil {
		t.Fatal(err)
	}
	cfg.Source.Address = "no port"
	store, err := record.Open(cfg.StateDir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	synctest.Test(t, func(t *testing.T) {
		src, cache := newSource(), &fakeTarget{cfg: cfg.Targets[0]}
		loop, err := reconcile.New(reconcile.Options{Config: cfg, Source: src, Store: store, Targets: []reconcile.Updater{cache}})
		if err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); loop.Run(ctx) }()
		defer func() { stop(); <-done }()
		test(t, loop, src, cache)
	})
}

func TestRingThroughAShutdown(t *testing.T) {
	t.Parallel()
	type step struct {
		state  string
		lasts  time.Duration
		onRing bool // at its end
	}
	shutdown := []step{{"serves", time.Minute, true}, {"shuts down", time.Minute, true}, {"failed", 9 * time.Minute, true}}
	for name, steps := range map[string][]step{
		"reboot":             {{"critical", time.Minute, true}, {"serves", time.Hour, true}},
		"cache never starts": {{"critical", 9 * time.Minute, true}, {"critical", 2 * time.Minute, false}},
		"stays off":          {{"failed", 2 * time.Minute, false}},
		"force-leave":        {{"left", time.Second, false}},
		"address is taken":   {{"replaced", time.Second, false}},
	} {
		t.Run(name, func(t *testing.T) {
			withRing(t, "", func(t *testing.T, _ *reconcile.Loop, src *fakeSource, cache *fakeTarget) {
				for _, s := range slices.Concat(shutdown, steps) {
					src.members(caches(s.state)...)
					if time.Sleep(s.lasts); cache.has("mc", "a") != s.onRing {
						t.Fatalf("want %+v", s)
					}
				}
			})
		})
	}
}

func TestOnlyALastingDrainWaitsForTheRing(t *testing.T) {
	t.Parallel()
	port := netip.MustParseAddrPort(lbtest.FreeAddr(t, "127.0.0.1")).Port() // a confirmation connects to it
	for _, size := range []int{1, 5} {
		withRing(t, `drain { timeout = "2m" }`, func(t *testing.T, loop *reconcile.Loop, src *fakeSource, _ *fakeTarget) {
			for _, state := range []string{"serves", "drains"} {
				members := caches(state)[:size]
				members[0].Registered[0].Port = port
				src.members(members...)
				time.Sleep(time.Minute)
			}
			for id, temporary := range map[uint64]bool{1: false, 2: true} {
				q := api.BalancerQuestion{ID: id, Node: "a", Service: "mc", Instances: []string{"mc"}, Temporary: temporary}
				a := loop.Answer(q)
				leaves := !temporary && size > 1 // the last server is held
				if a.Done != temporary || a.Text == "" || (a.Remains.Round(time.Minute) == time.Minute) != leaves {
					t.Errorf("%d caches, temporary %t: got %+v", size, temporary, a)
				}
			}
		})
	}
}

func TestRingWithoutATimeoutRefusesDrains(t *testing.T) {
	t.Parallel()
	port := netip.MustParseAddrPort(lbtest.FreeAddr(t, "127.0.0.1")).Port() // a confirmation connects to it
	withRing(t, "", func(t *testing.T, loop *reconcile.Loop, src *fakeSource, _ *fakeTarget) {
		enter := func(state string) {
			members := caches(state)
			members[0].Registered[0].Port = port
			src.members(members...)
			time.Sleep(time.Minute)
		}
		enter("serves")
		enter("drains")

		q := api.BalancerQuestion{ID: 1, Node: "a", Service: "mc", Instances: []string{"mc"}}
		if a := loop.Answer(q); a.Done || a.Remains != config.Forever {
			t.Errorf("the drain of an operator: got %+v", a)
		}
		q.ID, q.Temporary = 2, true
		if a := loop.Answer(q); !a.Done {
			t.Errorf("the drain of an update or a reboot: got %+v", a)
		}

		order := decide.Override{Kind: decide.Drain, Service: "mc", Member: "a", Until: time.Now().Add(time.Hour)}
		if loop.Override(order) == nil {
			t.Error("gossip-lbsync drains a cache that works")
		}
		enter("critical")
		if err := loop.Override(order); err != nil {
			t.Errorf("a broken cache: %v", err)
		}
	})
}
