package reconcile_test

import (
	"context"
	"fmt"
	"maps"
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

// shards returns five caches, of which a has the state.
func shards(state string) []api.Member {
	list := ring(nil)
	i := service.Instance{ID: "red", Name: "red", Port: 6380, Weight: 100, Status: service.Passing}
	list[0].Tags = nil
	switch state {
	case "critical":
		i.Status = service.Critical
	case "critical, drains":
		i.Status, i.Drain = service.Critical, true
	case "updates":
		i.Drain, i.Updating = true, true
	case "drains":
		i.Drain = true
	case "has no weight":
		i.Weight = 0
	case "flaps":
		i.Flapping = true
	case "failed after a drain":
		list[0].Status, i.Drain = "failed", true
	case "failed after a shutdown":
		list[0].Status, i.Drain, i.ShuttingDown = "failed", true, true
	case "shuts down":
		i.Drain, i.ShuttingDown = true, true
	case "stopped at a shutdown":
		i.Status, i.Drain, i.ShuttingDown = service.Critical, true, true
	case "starts":
		i.Status, i.MaintenanceCode = service.Maintenance, service.AwaitsHandlers
	case "maintenance":
		i.Status = service.Maintenance
	case "failed", "left":
		list[0].Status = state
	case "deregistered":
		return list
	case "forgotten", "forgotten, drained here":
		return list[1:]
	}
	list[0].Registered = []service.Instance{i}
	return list
}

// ringConfig returns the configuration of a pool with the service red, and an empty state.
func ringConfig(t *testing.T, redis bool, settings, otherTarget string) (*config.Config, *record.Store) {
	t.Helper()
	cfg, err := config.Load(lbtest.Write(t, t.TempDir(), "lbsync.hcl", fmt.Sprintf(`
state_dir = "state"
source "gossip" { resync = "1h" }
service "red" {
  endpoint { allow_loopback = true }
  %s
}
target "twemproxy" "cache" {
  file { dest = "pools.yml" }
  pool "red" {
    service = "red"
    listen  = "127.0.0.1:22122"
    redis   = %t
  }
}
%s`, settings, redis, otherTarget)))
	if err != nil {
		t.Fatal(err)
	}
	cfg.Source.Address = "no port" // or the loop would dial a real socket
	store, err := record.Open(cfg.StateDir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	return cfg, store
}

// gossip-lbsync restarts before each step.
func TestRingKeepsInterruptedServers(t *testing.T) {
	t.Parallel()
	type step struct {
		state   string
		minutes int
		want    string
	}
	for name, c := range map[string]struct {
		redis    bool
		settings string
		steps    []step
	}{
		"stop":                     {true, "", []step{{"critical", 20, "fault"}, {"critical", 20, "fault"}, {"passes", 1, "on"}}},
		"update":                   {true, "", []step{{"updates", 20, "on"}, {"critical", 20, "fault"}, {"passes", 1, "on"}}},
		"reboot":                   {true, "", []step{{"critical", 20, "fault"}, {"critical, drains", 1, "fault"}, {"failed", 20, "fault"}, {"deregistered", 1, "on"}, {"starts", 20, "fault"}}},
		"slow reboot":              {true, "", []step{{"shuts down", 20, "on"}, {"stopped at a shutdown", 20, "fault"}, {"failed", 1, "fault"}, {"passes", 1, "on"}}},
		"retire":                   {true, "", []step{{"shuts down", 20, "on"}, {"left", 3, "off"}}},
		"drain":                    {true, "", []step{{"drains", 2000, "on"}, {"critical, drains", 20, "fault"}, {"deregistered", 3, "off"}}},
		"maintenance":              {true, "", []step{{"maintenance", 2000, "on"}}},
		"weight 0":                 {true, "", []step{{"has no weight", 3, "off"}}},
		"leave":                    {true, "", []step{{"critical", 20, "fault"}, {"left", 3, "off"}}},
		"deregister":               {true, "", []step{{"critical", 20, "fault"}, {"deregistered", 3, "off"}}},
		"forgotten":                {true, "", []step{{"failed", 1, "fault"}, {"forgotten", 20, "fault"}, {"forgotten, drained here", 3, "off"}}},
		"timeout":                  {true, `drain { timeout = "2m" }`, []step{{"critical", 1, "fault"}, {"critical", 1, "off"}}},
		"retiring drain":           {true, `drain { timeout = "2m" }`, []step{{"drains", 1, "on"}, {"drains", 1, "off"}}},
		"drained memcached":        {false, "", []step{{"drains", 2000, "on"}, {"failed", 9, "on"}, {"failed", 1, "off"}}},
		"memcached in maintenance": {false, "", []step{{"maintenance", 9, "on"}, {"maintenance", 1, "off"}}},
		"autoscaled memcached":     {false, "", []step{{"shuts down", 1, "on"}, {"failed", 10, "off"}}},
		"long timeout":             {true, `drain { timeout = "24h" }`, []step{{"drains", 20, "on"}, {"maintenance", 20, "on"}, {"passes", 1, "on"}}},
		"memcached":                {false, "", []step{{"critical", 9, "on"}, {"critical", 1, "off"}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg, store := ringConfig(t, c.redis, c.settings, "")
			synctest.Test(t, func(t *testing.T) {
				for n, s := range append([]step{{"passes", 1, "on"}}, c.steps...) {
					src, cache := newSource(), &fakeTarget{cfg: cfg.Targets[0]}
					loop, err := reconcile.New(reconcile.Options{Config: cfg, Source: src, Store: store, Targets: []reconcile.Updater{cache}})
					if err == nil && s.state == "forgotten, drained here" {
						err = loop.Override(decide.Override{Kind: decide.Drain, Service: "red", Member: "a", Until: time.Now().Add(time.Hour)})
					}
					if err != nil {
						t.Fatal(err)
					}
					src.members(shards(s.state)...)
					ctx, stop := context.WithTimeout(t.Context(), time.Duration(s.minutes)*time.Minute+5*time.Second)
					loop.Run(ctx)
					stop()
					got := map[bool]string{true: "on", false: "off"}[cache.has("red", "a")]
					if slices.ContainsFunc(loop.Problems(), func(p api.BalancerProblem) bool { return p.Code == "balancer-shard-down" }) {
						got = "fault"
					}
					if got != s.want {
						t.Errorf("step %d, %s: got %s, want %s", n, s.state, got, s.want)
					}
				}
			})
		})
	}
}

// A proxy that starts while a cache is out of service must get the ring of one that has run all the time.
// That cache has the highest weight, so it also sets the scale of the others.
func TestNewProxyGetsTheRingOfRunningOnes(t *testing.T) {
	t.Parallel()
	const withA, timeout = true, `drain { timeout = "2m" }`
	for name, c := range map[string]struct {
		redis           bool
		settings, other string
		states          map[string]bool
	}{
		"Redis": {redis: true, states: map[string]bool{
			"drains": withA, "updates": withA, "maintenance": withA, "critical": withA, "starts": withA, "flaps": withA,
			"shuts down": withA, "failed": withA, "failed after a drain": withA, "failed after a shutdown": withA,
			"left": !withA, "deregistered": !withA, "has no weight": !withA,
		}},
		"Redis, also behind nginx": {redis: true, other: otherRingTarget, states: map[string]bool{"drains": withA}},
		"Redis with a timeout": {redis: true, settings: timeout, states: map[string]bool{
			"drains": !withA, "critical": !withA, "failed": withA, "failed after a shutdown": withA,
		}},
		"memcached": {states: map[string]bool{
			"drains": withA, "critical": !withA, "failed": !withA, "failed after a shutdown": !withA,
		}},
	} {
		for state, want := range c.states {
			t.Run(name+"/"+state, func(t *testing.T) {
				t.Parallel()
				ringAfter := func(states ...string) (ring map[string]uint16) {
					cfg, store := ringConfig(t, c.redis, c.settings, c.other)
					synctest.Test(t, func(t *testing.T) { ring = followRing(t, cfg, store, states) })
					return ring
				}
				running, started := ringAfter("passes", state), ringAfter(state)
				if _, has := running["a"]; has != want || !maps.Equal(running, started) {
					t.Errorf("the running proxy has %v, and the new one %v; want a on both: %t", running, started, want)
				}
			})
		}
	}
}

const otherRingTarget = `
target "nginx" "tcp" {
  file { dest = "upstream.conf" }
  upstream "red" { service = "red" }
}`

// followRing runs a loop for 20 minutes in each state of a, and returns the weights on the ring.
func followRing(t *testing.T, cfg *config.Config, store *record.Store, states []string) map[string]uint16 {
	src := newSource()
	var targets []reconcile.Updater
	for _, target := range cfg.Targets {
		targets = append(targets, &fakeTarget{cfg: target})
	}
	loop, err := reconcile.New(reconcile.Options{Config: cfg, Source: src, Store: store, Targets: targets})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); loop.Run(ctx) }()

	for _, state := range states {
		members := shards(state)
		for n := range members[0].Registered {
			members[0].Registered[n].Weight *= 5
		}
		src.members(members...)
		time.Sleep(20 * time.Minute)
	}
	stop()
	<-done

	var kept decide.Kept
	if _, err := store.Load(record.ServicePrefix+"red", &kept); err != nil {
		t.Fatal(err)
	}
	weights := map[string]uint16{}
	for _, i := range kept.Instances {
		if targets[0].(*fakeTarget).has("red", i.Server.Name) {
			weights[i.Server.Name] = i.Server.Weight
		}
	}
	return weights
}
