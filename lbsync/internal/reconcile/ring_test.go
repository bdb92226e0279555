package reconcile_test

import (
	"context"
	"fmt"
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
		"stop":        {true, "", []step{{"critical", 20, "fault"}, {"critical", 20, "fault"}, {"passes", 1, "on"}}},
		"update":      {true, "", []step{{"updates", 20, "fault"}, {"drains", 3, "off"}}},
		"reboot":      {true, "", []step{{"critical", 20, "fault"}, {"critical, drains", 1, "on"}, {"failed", 20, "fault"}, {"deregistered", 1, "on"}, {"starts", 20, "fault"}}},
		"slow reboot": {true, "", []step{{"shuts down", 20, "on"}, {"stopped at a shutdown", 20, "fault"}, {"failed", 1, "fault"}, {"passes", 1, "on"}}},
		"retire":      {true, "", []step{{"shuts down", 20, "on"}, {"left", 3, "off"}}},
		"drain":       {true, "", []step{{"critical", 20, "fault"}, {"critical, drains", 1, "on"}, {"critical, drains", 1, "off"}}},
		"maintenance": {true, "", []step{{"maintenance", 3, "off"}}},
		"leave":       {true, "", []step{{"critical", 20, "fault"}, {"left", 3, "off"}}},
		"deregister":  {true, "", []step{{"critical", 20, "fault"}, {"deregistered", 3, "off"}}},
		"forgotten":   {true, "", []step{{"failed", 1, "fault"}, {"forgotten", 20, "fault"}, {"forgotten, drained here", 3, "off"}}},
		"timeout":     {true, `drain { timeout = "2m" }`, []step{{"critical", 1, "fault"}, {"critical", 1, "off"}}},
		"recipe":      {true, `drain { timeout = "24h" }`, []step{{"drains", 20, "on"}, {"maintenance", 20, "on"}, {"passes", 1, "on"}}},
		"memcached":   {false, "", []step{{"critical", 9, "on"}, {"critical", 1, "off"}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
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
`, c.settings, c.redis)))
			if err != nil {
				t.Fatal(err)
			}
			cfg.Source.Address = "no port" // or the loop would dial a real socket
			store, err := record.Open(cfg.StateDir)
			if err != nil {
				t.Fatal(err)
			}
			defer store.Close()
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
