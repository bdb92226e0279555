//go:build long

package sim

import (
	"testing"
	"time"
)

func ignore(string) {}

// TestMeasure compares the model with measurements of Serf: an event reached 100 agents after 614
// ms at the median and 904 ms at most, and 30 agents marked a crashed one as failed after 8 s.
func TestMeasure(t *testing.T) {
	t.Parallel()
	serf, gossip := Measure(100, 1, SerfLAN(), LAN(), ignore), Measure(100, 1, GossipLAN(), LAN(), ignore)
	t.Logf("%+v", serf)
	t.Logf("%+v", gossip)
	if e := serf.Event.All; e < 400*time.Millisecond || e > 1100*time.Millisecond {
		t.Errorf("an event takes %v, far from what Serf takes", e)
	}
	if e := gossip.Event.All; e > serf.Event.All/20 {
		t.Errorf("an event takes %v, and Serf's %v", e, serf.Event.All)
	}
	for _, r := range []Report{serf, gossip} {
		for _, s := range []Spread{r.Event, r.Join, r.Leave, r.Crash} {
			if !s.Complete() {
				t.Errorf("not all agents were reached: %v", s)
			}
		}
		if r.False > 0 {
			t.Errorf("%d false positives", r.False)
		}
	}
	thirty := Measure(30, 1, SerfLAN(), LAN(), ignore)
	if c := thirty.Crash; c.First < 5*time.Second || c.All > 11*time.Second {
		t.Errorf("a crash among 30: %v", c)
	}
}

// TestMeasureStateMachines: with real state machines, all results are the same.
func TestMeasureStateMachines(t *testing.T) {
	t.Parallel()
	for name, timing := range map[string]Timing{"serf": SerfLAN(), "gossip": GossipLAN()} {
		cfg := Config{Nodes: 30 + rounds, Seed: 1, Timing: timing, Network: LAN()}
		model, real := measure(New(cfg), ignore), measure(newMachines(cfg, false), ignore)
		if model != real {
			t.Errorf("%s:\n got %+v\nwant %+v", name, model, real)
		}
	}
}

// TestTargets: a crash is detected in a fifth of Serf's time, and a large cluster starts quickly and
// is cheap while idle.
func TestTargets(t *testing.T) {
	t.Parallel()
	serf, gossip := Measure(30, 1, SerfLAN(), LAN(), ignore), Measure(30, 1, GossipLAN(), LAN(), ignore)
	if gossip.Crash.All > serf.Crash.All/5 {
		t.Errorf("a crash takes %v, with Serf %v", gossip.Crash.All, serf.Crash.All)
	}
	cfg := Config{Nodes: 1000, Seed: 1, Timing: GossipLAN(), Network: LAN()}
	if cold := measureCold(cfg.Nodes, cfg); !cold.Complete() || cold.All > 2*time.Second {
		t.Errorf("cold start: %v", cold)
	}
	w := New(cfg)
	w.StartAll(0)
	if idle := w.traffic(cfg.Nodes, time.Minute); idle.BytesPerSecond > 500 {
		t.Errorf("idle traffic: %+v", idle)
	}
}
