package agent

import (
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/internal/view"
)

// Agents that start at once, with slow seeds, find each other with bounded work and without a failure.
// "make bench ARGS=start" does this with processes that lack processor time.
func TestMassStart(t *testing.T) {
	simulate(t, func(t *testing.T) {
		const n = 40
		b := bubbleOn(t, simnet.New(simnet.Options{Seed: 1, Delay: 5 * time.Millisecond, Jitter: 20 * time.Millisecond}))
		defer b.End()
		b.Net.DelayAt(nthAddr(0), 80*time.Millisecond)
		b.Net.DelayAt(nthAddr(1), 80*time.Millisecond)
		for i := n - 1; i >= 0; i-- {
			b.StartNth(i, func(cfg *Config) {
				cfg.RetryJoin, cfg.RetryInterval = []string{nthAddr(0).String(), nthAddr(1).String()}, time.Second
			})
		}
		took := b.Sees(n, everyone, 15*time.Second)
		for range 200 {
			time.Sleep(100 * time.Millisecond)
			for name, a := range b.Agents {
				if snap := a.View().Load(); snap.Count(view.StatusAlive) != n {
					t.Fatalf("%s has lost a member", name)
				}
			}
		}
		for name, a := range b.Agents {
			if !a.View().Load().Confidence.Synced {
				t.Errorf("%s is not ready", name)
			}
		}
		dials := b.Net.Counters().Dials / n
		t.Logf("all know all after %v, with %d connections each", took, dials)
		if dials > 20 {
			t.Error("want at most 20 connections")
		}
	})
}

// A seed that answers late puts the agent that joins into a mass start.
func TestInfoShowsMassStart(t *testing.T) {
	withCluster(t, 20, nil, func(t *testing.T, b *bubble) {
		b.Net.DelayAt(nthAddr(20), 200*time.Millisecond)
		b.StartNth(20, nil)
		b.Sees(21, everyone, 10*time.Second)
		b.Net.DelayAt(nthAddr(20), 0)
		for _, want := range []string{"true", "false"} {
			if got := b.Agents[nthName(20)].Stats()["gossip"]["mass_start"]; got != want {
				t.Errorf("got %q, want %s", got, want)
			}
			time.Sleep(10 * time.Second)
		}
	})
}
