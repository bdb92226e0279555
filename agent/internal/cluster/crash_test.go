package cluster

import (
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
)

// watchFailures returns whether any running agent has marked a member as failed since this call.
func (b *bubble) watchFailures() *atomic.Bool {
	var failed atomic.Bool
	for _, a := range b.Agents {
		a.life.Go(func() {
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
		change      func(*config.Config)
		least, most time.Duration
	}{
		"default": {nil, 1250 * time.Millisecond, 1500 * time.Millisecond},
		"key and cluster name": {
			func(cfg *config.Config) { cfg.EncryptKey, cfg.Cluster = "MDEyMzQ1Njc4OWFiY2RlZg==", "prod" },
			1250 * time.Millisecond, 1500 * time.Millisecond,
		},
		"off":           {func(cfg *config.Config) { cfg.RestartGrace = 0 }, 2 * time.Second, time.Minute},
		"Serf's timing": {func(cfg *config.Config) { cfg.Profile = "serf-lan" }, 4 * time.Second, time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			withCluster(t, 8, tt.change, func(t *testing.T, b *bubble) {
				for alive := 7; alive > 0; alive-- {
					b.Stop(nthName(alive))
					if took := b.Sees(alive, everyone, tt.most); took < tt.least {
						t.Errorf("marked as failed after %v, want at least %v", took, tt.least)
					}
					time.Sleep(2 * time.Second)
				}
				if c := b.Agents[nthName(0)].view.Confidence(); c.Isolated && tt.change == nil {
					t.Errorf("the last agent is isolated: %s", c.Evidence)
				}
			})
		})
	}
}

// Each member learns of a crash at once. With gossip alone, one crash in about fifteen missed a member.
func TestCrashReachesEachMember(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates a cluster")
	}
	withCluster(t, 8, nil, func(t *testing.T, b *bubble) {
		for i := range 60 {
			b.Stop(nthName(7))
			b.Sees(7, everyone, 1500*time.Millisecond)
			b.StartNth(7, nil)
			b.Sees(8, everyone, 10*time.Second) // the time bound for a new agent
			// The next crash comes at another phase of the probes.
			time.Sleep(6*time.Second + time.Duration(i)*37*time.Millisecond)
		}
	})
}

// logHistories shows the recent evidence of each agent. memberlist has no seed, so no run can be
// repeated.
func (b *bubble) logHistories(recent time.Duration) {
	for observer, a := range b.Agents {
		for name := range b.Agents {
			for _, e := range a.History().Of(time.Now(), name).Entries {
				if age := time.Since(e.Last); age < recent {
					b.T.Logf("%v ago, %s about %s: %s %s", age, observer, name, e.Kind, e.Text)
				}
			}
		}
	}
}

func TestRestartIsNoFailure(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates a cluster")
	}
	withCluster(t, 10, nil, func(t *testing.T, b *bubble) {
		failed := b.watchFailures()
		for i := range 100 {
			b.Stop(nthName(1 + i%3))
			time.Sleep(time.Second)
			b.StartNth(1+i%3, nil)
			time.Sleep(2 * time.Second)
			if failed.Load() {
				b.logHistories(10 * time.Second)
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
				b.Net.Reject(rejects)
				if err := b.Agents[nthName(0)].gossip.Rejoin(t.Context(), nthName(5), target.String()); err == nil {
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
		b.Net.Reject(func(_ string, from, _ netip.AddrPort) bool { return from == nthAddr(0) })
		b.Agents[nthName(0)].gossip.Exchange(nthName(1), nthAddr(1).String())
		time.Sleep(2 * time.Second)
		if failed.Load() {
			t.Error("a member was marked as failed")
		}
	})
}

// In a bad deploy, most agents answer late. That is no isolation, so a killed agent is not held.
func TestSlowMembersDelayNoCrash(t *testing.T) {
	withCluster(t, 10, nil, func(t *testing.T, b *bubble) {
		for i := 1; i <= 5; i++ {
			b.Net.Lag(nthAddr(i), 300*time.Millisecond)
		}
		killed := nthName(9)
		b.Stop(killed)
		time.Sleep(3 * time.Second)
		for i := range 9 {
			snap := b.Agents[nthName(i)].view.Load()
			m, _ := snap.Member(killed)
			if mark := snap.Marks.Of(killed); m.Status != view.StatusFailed || mark.Held || snap.Confidence.Isolated {
				t.Errorf("agent %d: %v, %q; isolated: %t", i, m.Status, mark.Reason, snap.Confidence.Isolated)
			}
			if alive := snap.Count(view.StatusAlive); alive != 9 {
				t.Errorf("agent %d lists %d as alive", i, alive)
			}
		}
	})
}
