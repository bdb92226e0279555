package gossip_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/internal/view"
)

const slightlyLate = 15 * time.Millisecond

// runLate lets time pass in which the timers of all agents are late.
func (c *cluster) runLate(late, span time.Duration) {
	for range span / time.Second {
		for _, nd := range c.nodes {
			nd.gossip.Late(late)
		}
		time.Sleep(time.Second)
	}
}

func TestMassStartBeginsAndEnds(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		saved      int
		late       time.Duration
		joinsGoOn  bool
		from, till time.Duration // when it ends
	}{
		"on time":           {saved: 200},
		"a small cluster":   {saved: 12, late: slightlyLate},
		"the joins end":     {saved: 200, late: slightlyLate, from: 14 * time.Second, till: 16 * time.Second},
		"joins without end": {saved: 200, late: slightlyLate, joinsGoOn: true, from: 299 * time.Second, till: 330 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := startCluster(t, 1, "lan")
				defer c.stop()
				g := c.nodes[0].gossip
				g.ExpectJoins(tt.saved)
				var lasted time.Duration
				for c.runLate(tt.late, time.Second); g.InMassStart() && lasted <= tt.till; c.runLate(tt.late, time.Second) {
					if lasted += time.Second; tt.joinsGoOn && lasted%(10*time.Second) == 0 {
						c.start(len(c.nodes), "lan")
					}
				}
				if lasted < tt.from || lasted > tt.till {
					t.Errorf("lasted %v, want %v to %v", lasted, tt.from, tt.till)
				}
				if c.runLate(0, 12*time.Second); g.Slowdown() != 1 {
					t.Errorf("the slowdown is still %d", g.Slowdown())
				}
			})
		})
	}
}

func TestMassStartIsLogged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var out harness.Buffer
		c := startCluster(t, 0, "lan")
		defer c.stop()
		c.change = func(cfg *gossip.Config) { cfg.Log = hclog.New(&hclog.LoggerOptions{Output: &out}) }
		c.start(0, "lan")
		c.nodes[0].gossip.ExpectJoins(200)
		c.runLate(slightlyLate, 5*time.Second)
		if text := out.String(); strings.Count(text, "mass start: ") != 1 || strings.Contains(text, "has ended") {
			t.Errorf("during the mass start: %q", text)
		}
		c.runLate(0, 12*time.Second)
		if text := out.String(); strings.Count(text, "the mass start has ended") != 1 {
			t.Errorf("afterwards: %q", text)
		}
	})
}

// In a rolling restart, each agent learns all members at once, and then one after the other.
func TestSingleJoinsProlongNoBurstWithoutLoad(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 1, "lan")
		defer c.stop()
		g := c.nodes[0].gossip
		g.ExpectJoins(30)
		for range 4 {
			time.Sleep(10 * time.Second)
			c.start(len(c.nodes), "lan")
		}
		if g.Late(slightlyLate); g.InMassStart() {
			t.Error("one late timer has begun a mass start")
		}
	})
}

// One late timer after its restart puts an agent into a mass start. It must not keep a dead host for that.
func TestMassStartFollowsReportsOfSilentHosts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const n = 8
		c := startCluster(t, n, "lan")
		defer c.stop()
		c.converge()
		restarted, reporter := c.nodes[0], c.nodes[1].gossip
		restarted.gossip.ExpectJoins(30)
		restarted.gossip.Late(slightlyLate)
		c.isolate(n - 1)
		incarnation, _ := reporter.Incarnation("n007")
		reporter.MarkFailed("n007", incarnation, "it is silent")
		time.Sleep(2 * time.Second)
		if failed := restarted.count(view.StatusFailed); failed != 1 || !restarted.gossip.InMassStart() {
			t.Errorf("it lists %d as failed; in a mass start: %t", failed, restarted.gossip.InMassStart())
		}
	})
}

func TestMassStartSendsLess(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates a cluster")
	}
	t.Parallel()
	sent := func(late time.Duration) (during, after int) {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t, 50, "lan")
			defer c.stop()
			for _, nd := range c.nodes {
				nd.gossip.Exchange("n000", addr(0).String())
			}
			count := func(late, span time.Duration) int {
				before := c.net.Counters().Packets
				c.runLate(late, span)
				return int(c.net.Counters().Packets - before)
			}
			during = count(late, 10*time.Second)
			count(0, 15*time.Second)
			after = count(0, 10*time.Second)
		})
		return during, after
	}
	usual, idle := sent(0)
	during, after := sent(slightlyLate)
	t.Logf("packets: %d and then %d on time, %d and then %d if late", usual, idle, during, after)
	if 3*during > usual || 10*after < 9*idle {
		t.Error("want at most a third, and then the usual probes")
	}
}

// A mass start delays joins, but no failure.
func TestMassStartSpreadsFailures(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const n = 12
		c := startCluster(t, n, "lan")
		defer c.stop()
		c.converge()
		for _, nd := range c.nodes {
			nd.gossip.ExpectJoins(200)
		}
		c.runLate(slightlyLate, 5*time.Second)
		markFailed := func(g *gossip.Gossip, name string) {
			incarnation, _ := g.Incarnation(name)
			g.MarkFailed(name, incarnation, "its host refuses")
		}
		_ = c.nodes[n-1].gossip.Stop()
		markFailed(c.nodes[0].gossip, "n011")
		c.runLate(slightlyLate, 3*time.Second)
		for i, nd := range c.nodes[:n-1] {
			if failed := nd.count(view.StatusFailed); failed != 1 || !nd.gossip.InMassStart() {
				t.Errorf("member %d lists %d as failed; in a mass start: %t", i, failed, nd.gossip.InMassStart())
			}
		}
	})
}

func TestMassStartProbesHosts(t *testing.T) {
	t.Parallel()
	for fault, want := range map[string]int{"hang": 0, "isolate": 1} {
		synctest.Test(t, func(t *testing.T) {
			const n = 8
			c := startCluster(t, n-1, "lan")
			defer c.stop()
			hangs := c.startHanging(n - 1)
			overload := func(seconds int) {
				for range seconds {
					for _, nd := range c.nodes {
						nd.gossip.ExpectJoins(200)
					}
					c.runLate(slightlyLate, time.Second)
				}
			}
			overload(2)
			if hangs.Store(fault == "hang"); fault == "isolate" {
				c.isolate(n - 1)
			}
			overload(75)
			for i, nd := range c.nodes[:n-1] {
				if failed := nd.count(view.StatusFailed); failed != want {
					t.Errorf("%s: member %d lists %d as failed, want %d", fault, i, failed, want)
				}
			}
		})
	}
}

// A seed lists a joining agent before that agent has the answer, and so before it knows its cluster.
func TestMassStartSparesAgentsThatStillJoin(t *testing.T) {
	t.Parallel()
	for _, massStart := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t, 0, "lan")
			defer c.stop()
			c.change = func(cfg *gossip.Config) {
				cfg.Recognize = func(peer state.Contact) bool {
					peer.State.Joining = true
					return false
				}
			}
			c.start(0, "lan")
			c.change = nil
			c.start(1, "lan")
			time.Sleep(10 * time.Millisecond)
			g := c.nodes[0].gossip
			if massStart {
				g.ExpectJoins(200)
				g.Late(slightlyLate)
			}
			if err := g.Verify("n001", addr(1)); err == nil || errors.Is(err, gossip.ErrStranger) == massStart {
				t.Errorf("in a mass start: %t; got %v", massStart, err)
			}
		})
	}
}
