package agent

import (
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/internal/view"
)

func nthName(i int) string { return fmt.Sprintf("n%03d", i) }

func nthAddr(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), 7946)
}

// startNth starts an agent that joins agent 0.
func (b *bubble) startNth(i int, change func(*Config)) {
	b.start(nthName(i), nthAddr(i), func(cfg *Config) {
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
func withCluster(t *testing.T, agents int, change func(*Config), test func(*testing.T, *bubble)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := &bubble{t: t, net: simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond}), agents: map[string]*Agent{}}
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

// watchFailures returns whether any running agent has marked a member as failed since this call.
func (b *bubble) watchFailures() *atomic.Bool {
	var failed atomic.Bool
	for _, a := range b.agents {
		a.spawn(func() {
			for a.life.Err() == nil {
				snap, changed := a.view.Watch()
				if snap.Count(view.StatusFailed) > 0 {
					failed.Store(true)
				}
				select {
				case <-changed:
				case <-a.life.Done():
				}
			}
		})
	}
	return &failed
}

// Agents end one after the other. The last one does not blame the network.
func TestCrashIsDetected(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		change      func(*Config)
		least, most time.Duration
	}{
		"default": {nil, 1250 * time.Millisecond, 1500 * time.Millisecond},
		"key and cluster name": {
			func(cfg *Config) { cfg.EncryptKey, cfg.Cluster = "MDEyMzQ1Njc4OWFiY2RlZg==", "prod" },
			1250 * time.Millisecond, 1500 * time.Millisecond,
		},
		"off":           {func(cfg *Config) { cfg.RestartGrace = 0 }, 2 * time.Second, time.Minute},
		"Serf's timing": {func(cfg *Config) { cfg.Profile = "serf-lan" }, 4 * time.Second, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 8, tt.change, func(t *testing.T, b *bubble) {
				for alive := 7; alive > 0; alive-- {
					b.stop(nthName(alive))
					if took := b.sees(alive, everyone, tt.most); took < tt.least {
						t.Errorf("marked as failed after %v, want at least %v", took, tt.least)
					}
					time.Sleep(2 * time.Second)
				}
				if c := b.agents[nthName(0)].Confidence(); c.Isolated && tt.change == nil {
					t.Errorf("the last agent is isolated: %s", c.Evidence)
				}
			})
		})
	}
}

func TestRestartIsNoFailure(t *testing.T) {
	withCluster(t, 10, nil, func(t *testing.T, b *bubble) {
		failed := b.watchFailures()
		for i := range 100 {
			b.stop(nthName(1 + i%3))
			time.Sleep(time.Second)
			b.startNth(1+i%3, nil)
			time.Sleep(2 * time.Second)
			if failed.Load() {
				t.Fatalf("restart %d counted as a failure", i)
			}
		}
	})
}

// A firewall that rejects connections does not make a running agent look crashed.
func TestRejectionIsNoFailure(t *testing.T) {
	t.Parallel()
	target := nthAddr(5)
	for name, rejects := range map[string]func(network string, from, to netip.AddrPort) bool{
		"TCP from all members": func(network string, _, to netip.AddrPort) bool { return to == target && network == "tcp" },
		"everything from three members": func(_ string, from, to netip.AddrPort) bool {
			return to == target && from.Compare(nthAddr(3)) < 0
		},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 8, nil, func(t *testing.T, b *bubble) {
				failed := b.watchFailures()
				b.net.Reject(rejects)
				if err := b.agents[nthName(0)].gossip.Rejoin(t.Context(), nthName(5), target.String()); err == nil {
					t.Fatal("the connection was accepted")
				}
				time.Sleep(2 * time.Second)
				if failed.Load() {
					t.Error("a member was marked as failed")
				}
			})
		})
	}
}

// Without confirmations, a refusal counts like silence.
func TestCrashNeedsConfirmations(t *testing.T) {
	withCluster(t, 5, nil, func(t *testing.T, b *bubble) {
		failed := b.watchFailures()
		b.net.Reject(func(_ string, from, _ netip.AddrPort) bool { return from == nthAddr(0) })
		b.agents[nthName(0)].gossip.Exchange(nthName(1), nthAddr(1).String())
		time.Sleep(2 * time.Second)
		if failed.Load() {
			t.Error("a member was marked as failed")
		}
	})
}
