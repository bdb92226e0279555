package members

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
)

// rejoinLimit is how long a restarted agent waits for its peers.
const rejoinLimit = 5 * time.Minute

// rejoinBubble is a cluster whose agents save their peers.
type rejoinBubble struct {
	*clustertest.Cluster
	dir string
}

func newRejoinBubble(t *testing.T) rejoinBubble {
	t.Helper()
	net := simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond, Jitter: time.Millisecond})
	return rejoinBubble{clustertest.NewOn(t, net), t.TempDir()}
}

func (b rejoinBubble) addr(name string) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, name[0]}), 7946)
}

// up starts an agent for each letter.
func (b rejoinBubble) up(names string) {
	b.T.Helper()
	for name := range strings.SplitSeq(names, "") {
		b.Start(name, b.addr(name), func(cfg *agent.Config) { cfg.DataDir = b.dir })
	}
}

// cluster starts agents and joins them to the first.
func (b rejoinBubble) cluster(names string) {
	b.T.Helper()
	b.up(names)
	for name := range strings.SplitSeq(names[1:], "") {
		if _, err := b.Agents[name].Join(b.T.Context(), []string{b.addr(names[:1]).String()}, false); err != nil {
			b.T.Fatal(err)
		}
	}
	b.Sees(len(names), inmemory.Everyone, time.Minute)
}

func (b rejoinBubble) down(names string) {
	b.T.Helper()
	for name := range strings.SplitSeq(names, "") {
		b.Stop(name)
	}
}

// check compares the reliability of an agent's view.
func (b rejoinBubble) check(when, name string, synced, isolated bool) {
	b.T.Helper()
	synctest.Wait()
	if c := b.Agents[name].Confidence(); c.Synced != synced || c.Isolated != isolated {
		b.T.Errorf("%s: agent %s says %+v, want synced %t and isolated %t", when, name, c, synced, isolated)
	}
	if c := b.Agents[name].View().Load().Confidence; c.Synced != synced {
		b.T.Errorf("%s: the view of agent %s is synced: %t, want %t", when, name, c.Synced, synced)
	}
}

// TestAloneAfterRestart: if the peers of a restarted agent no longer exist, it waits for a limited
// time, and not again after the next restart.
func TestAloneAfterRestart(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		b := newRejoinBubble(t)
		defer b.End()
		b.cluster("abc")
		b.Net.Partition(func(addr netip.AddrPort) int {
			if addr == b.addr("a") {
				return 1
			}
			return 0
		})
		b.down("a")
		b.up("a")
		b.check("at the start", "a", false, false)
		time.Sleep(rejoinLimit - time.Second)
		b.check("before the limit", "a", false, false)
		time.Sleep(time.Minute)
		b.check("after the limit", "a", true, true)

		time.Sleep(rejoinLimit)
		b.down("a")
		b.up("a")
		time.Sleep(time.Second)
		b.check("after another restart", "a", true, true)

		b.Net.Partition(func(netip.AddrPort) int { return 0 })
		b.Sees(3, inmemory.Everyone, time.Minute)
		time.Sleep(time.Minute)
		b.check("with its peers", "a", true, false)
	})
}

// TestRestartOfLastSurvivor: an isolated agent does not wait again for the members and seeds that it has lost.
func TestRestartOfLastSurvivor(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		b := newRejoinBubble(t)
		defer b.End()
		b.cluster("abcd")
		time.Sleep(time.Minute)
		b.Net.Partition(func(a netip.AddrPort) int { return int(a.Addr().As4()[3]) })
		time.Sleep(time.Minute)
		b.check("alone", "a", true, true)
		b.down("a")
		b.Start("a", b.addr("a"), func(cfg *agent.Config) { cfg.DataDir, cfg.RetryJoin = b.dir, []string{b.addr("b").String()} })
		time.Sleep(time.Second)
		b.check("after the restart", "a", true, true)
	})
}

// TestRestartAfterGradualLosses: the last agent answers, but denies nothing until its last member is removed.
func TestRestartAfterGradualLosses(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		b := newRejoinBubble(t)
		defer b.End()
		b.cluster("abc")
		for _, name := range []string{"b", "c"} {
			b.down(name)
			time.Sleep(30 * time.Second)
		}
		b.check("alone", "a", true, false)
		b.down("a")
		b.Start("a", b.addr("a"), func(cfg *agent.Config) { cfg.DataDir, cfg.RetryJoin = b.dir, []string{b.addr("b").String()} })
		time.Sleep(time.Second)
		b.check("after the restart", "a", true, true)
		if err := b.Agents["a"].Session().ForceLeave(t.Context(), "c", true); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		b.check("after the removal", "a", true, false)
	})
}

// TestRestartInPair: a restart does not make the survivor of two hosts isolated.
func TestRestartInPair(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		b := newRejoinBubble(t)
		defer b.End()
		b.cluster("ab")
		b.Net.Partition(func(a netip.AddrPort) int { return int(a.Addr().As4()[3]) })
		time.Sleep(30 * time.Second)
		b.check("alone", "a", true, false)
		b.down("a")
		b.Start("a", b.addr("a"), func(cfg *agent.Config) { cfg.DataDir, cfg.RetryJoin = b.dir, []string{b.addr("b").String()} })
		for range 30 {
			time.Sleep(time.Second)
			b.check("after the restart", "a", true, false)
		}
	})
}

// TestRestartAfterScaleDown: a restarted agent does not wait for members that left.
func TestRestartAfterScaleDown(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		b := newRejoinBubble(t)
		defer b.End()
		b.cluster("abc")
		for _, name := range []string{"b", "c"} {
			if err := b.Agents[name].Leave(t.Context()); err != nil {
				t.Fatal(err)
			}
			b.Stop(name)
		}
		b.Sees(1, inmemory.Everyone, time.Minute)
		b.down("a")
		b.up("a")
		b.check("alone", "a", true, false)
		time.Sleep(time.Minute)
		b.check("a minute later", "a", true, false)
	})
}

// TestRestartInSmallerPart: an agent restarts in the smaller part of a partition. It finds the
// other agents of this part, and reports that members are missing.
func TestRestartInSmallerPart(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		b := newRejoinBubble(t)
		defer b.End()
		b.cluster("abcdef")
		b.Net.Partition(func(a netip.AddrPort) int {
			if a == b.addr("a") || a == b.addr("b") {
				return 1
			}
			return 0
		})
		b.down("a")
		b.up("a")
		// The order of probes is random, and a suspicion that b does not confirm lasts six times as
		// long. So the detection takes 7 to over 20 s. The isolation must follow it at once.
		restarted := func(name string) bool { return name == "a" }
		b.Sees(6, restarted, time.Second)
		b.Sees(2, restarted, time.Minute)
		time.Sleep(time.Second)
		b.check("apart", "a", true, true)
		b.Net.Partition(func(netip.AddrPort) int { return 0 })
		b.Sees(6, inmemory.Everyone, 5*time.Minute)
		time.Sleep(time.Minute)
		b.check("healed", "a", true, false)
	})
}

// An agent that restarts at the start of a partition does not try the silent members one by one.
func TestRestartAmongSilentMembers(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		b := newRejoinBubble(t)
		defer b.End()
		b.cluster("abcdefghi")
		b.Net.Partition(func(a netip.AddrPort) int {
			if a == b.addr("a") || a == b.addr("b") {
				return 1
			}
			return 0
		})
		b.down("a")
		b.up("a")
		time.Sleep(4 * time.Second)
		if c := b.Agents["a"].Confidence(); !c.Synced {
			t.Errorf("not ready: %+v", c)
		}
	})
}

// TestNewAgentInSmallerPart: a new agent that reaches only isolated ones does not take them for the
// whole cluster, also after its restart.
func TestNewAgentInSmallerPart(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		b := newRejoinBubble(t)
		defer b.End()
		b.cluster("abcdefg")
		small := map[netip.AddrPort]int{b.addr("a"): 1, b.addr("b"): 1, b.addr("n"): 1}
		b.Net.Partition(func(a netip.AddrPort) int { return small[a] })
		time.Sleep(time.Minute)
		b.Start("n", b.addr("n"), func(cfg *agent.Config) { cfg.DataDir, cfg.RetryJoin = b.dir, []string{b.addr("a").String()} })
		time.Sleep(10 * time.Second)
		b.check("after its join", "n", true, true)
		if got := b.Status("n", "g"); got != "failed" {
			t.Errorf("n has g as %q", got)
		}
		b.down("n")
		b.up("n")
		time.Sleep(10 * time.Second)
		b.check("after its restart", "n", true, true)

		b.Net.Partition(func(netip.AddrPort) int { return 0 })
		b.Sees(8, inmemory.Everyone, 5*time.Minute)
		time.Sleep(time.Minute)
		b.check("healed", "n", true, false)
	})
}

// TestRestartKeepsTimeOfFailure: a member that fails soon after this agent's start keeps that time.
func TestRestartKeepsTimeOfFailure(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		b := newRejoinBubble(t)
		defer b.End()
		b.cluster("abcd")
		b.down("a")
		b.up("a")
		b.Sees(4, inmemory.Everyone, time.Minute)
		b.down("d")
		b.Sees(3, inmemory.Everyone, time.Minute)
		failed := time.Now()
		time.Sleep(2 * rejoinLimit)
		b.down("a")
		b.up("a")
		b.Sees(3, inmemory.Everyone, time.Minute)
		if got := b.Agents["a"].View().Load().Marks.Of("d").Since; got.Sub(failed).Abs() > 5*time.Second {
			t.Errorf("d has failed at %v, but a has %v", failed, got)
		}
	})
}

// TestRestartOfAll: all agents restart one after the other, and find each other at once, no matter
// in which order they stopped.
func TestRestartOfAll(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		b := newRejoinBubble(t)
		defer b.End()
		b.cluster("abcd")
		for name := range strings.SplitSeq("abcd", "") {
			b.Stop(name)
			time.Sleep(30 * time.Second) // the others mark it as failed
		}
		b.up("d")
		time.Sleep(time.Minute)
		b.check("alone", "d", true, true)
		for i, name := range []string{"b", "a", "c"} {
			b.up(name)
			b.Sees(i+2, inmemory.Everyone, time.Second)
			time.Sleep(time.Second)
			b.check("back", name, true, false)
		}
	})
}

// TestRetryJoinOfItself: the seeds contain the agent itself. If only this seed answers, the join is
// complete for the first agent of a cluster and for the last one, but not for an agent that had
// peers.
func TestRetryJoinOfItself(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		b := newRejoinBubble(t)
		defer b.End()
		start := func() {
			b.Start("a", b.addr("a"), func(cfg *agent.Config) {
				cfg.DataDir, cfg.RetryJoin = b.dir, []string{b.addr("a").String(), b.addr("b").String()}
			})
			time.Sleep(time.Second)
		}
		start()
		b.check("first start", "a", true, false)
		b.up("b")
		if _, err := b.Agents["b"].Join(t.Context(), []string{b.addr("a").String()}, false); err != nil {
			t.Fatal(err)
		}
		b.Sees(2, inmemory.Everyone, time.Second)
		b.down("ba")
		start()
		b.check("with a peer that is down", "a", false, false)
		time.Sleep(rejoinLimit)
		b.check("after the limit", "a", true, false)
		b.up("b")
		b.Sees(2, inmemory.Everyone, time.Second)
		if err := b.Agents["b"].Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		b.down("ba")
		start()
		b.check("after the peer has left", "a", true, false)
	})
}
