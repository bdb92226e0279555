package agent

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// A former primary returns with a check that hangs. No agent lists it in any revision.
func TestFormerPrimaryReturns(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const others = 4
		b, dir := newBubble(t), t.TempDir()
		defer b.End()
		must := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		boot := func(check func(string) service.Status) {
			cfg := DefaultConfig()
			cfg.NodeName, cfg.DataDir, cfg.LogLevel = nthName(others), dir, "ERR"
			cfg.RetryJoin = []string{nthAddr(0).String()}
			b.Agents[cfg.NodeName] = startSimulated(t, b.Net, nthAddr(others), cfg, host.Host{Check: check})
		}
		var listed atomic.Int64
		for i := range others {
			b.StartNth(i, nil)
			eachRevision(b.nth(i), func(snap *view.Snapshot) {
				if m, ok := snap.Member(nthName(others)); ok && m.Status == view.StatusAlive && len(m.Registered) > 0 && m.Registered[0].Available() {
					listed.Add(1)
				}
			})
		}
		boot(func(string) service.Status { return service.Passing })
		must(b.register(others, `{"name": "web", "check": {"tcp": "127.0.0.1:80", "interval": "10s", "failures_before_critical": 3}}`))
		time.Sleep(15 * time.Second)
		b.Stop(nthName(others))
		time.Sleep(20 * time.Second)
		if listed.Swap(0) == 0 {
			t.Fatal("the primary was never listed")
		}
		boot(func(string) service.Status {
			time.Sleep(10 * time.Second)
			return service.Critical
		})
		b.Sees(others+1, func(string) bool { return true }, 10*time.Second)
		time.Sleep(30 * time.Second)
		if n := listed.Load(); n > 0 {
			t.Errorf("%d revisions list the former primary", n)
		}
	})
}

// Prometheus finds a dead host by its tags, also after a restart of the agent that it asks.
func TestFailedMemberKeepsTagsAcrossRestart(t *testing.T) {
	simulate(t, func(t *testing.T) {
		b, dir := newBubble(t), t.TempDir()
		defer b.End()
		saving := func(cfg *Config) { cfg.DataDir = dir }
		b.StartNth(0, saving)
		for i := 1; i < 3; i++ {
			b.StartNth(i, func(cfg *Config) { cfg.Tags = map[string]string{"svc:gossip": "8500"} })
		}
		b.Sees(3, func(string) bool { return true }, 10*time.Second)
		b.Stop(nthName(2))
		b.Sees(2, func(string) bool { return true }, time.Minute)
		b.Stop(nthName(0))
		b.StartNth(0, saving)
		time.Sleep(time.Second)
		if m, ok := b.nth(0).View().Load().Member(nthName(2)); !ok || m.Status != view.StatusFailed || m.Tags["svc:gossip"] != "8500" {
			t.Errorf("got %+v", m)
		}
	})
}
