//go:build linux

package bench

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/simulation/netns"
)

// failure is a log line of an agent that marks a member as failed. Logs are used because member
// events are coalesced, and polling could miss a short failure.
type failure struct {
	observer, member string
	at               time.Time
}

// watchFailures records the failures that an agent logs.
func (c *cluster) watchFailures(a *agent) error {
	lines, err := a.rpc.Monitor(c.ctx, "INFO")
	if err != nil {
		return fmt.Errorf("log of %s: %w", a.name, err)
	}
	a.readers.Go(func() {
		for line := range lines.C() {
			if _, after, ok := strings.Cut(line, "EventMemberFailed: "); ok {
				member, _, _ := strings.Cut(after, " ")
				c.mu.Lock()
				c.failures = append(c.failures, failure{a.name, member, time.Now()})
				c.mu.Unlock()
			}
		}
	})
	return nil
}

func (c *cluster) failuresSince(t time.Time) []failure {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.failures), func(f failure) bool { return f.at.Before(t) })
}

// victim returns the agent for trial k. It is never the first, which the others join.
func (c *cluster) victim(k int) int { return 1 + k%(len(c.agents)-1) }

// restart kills an agent and starts it again after a time.
func (c *cluster) restart(i int, after time.Duration) error {
	began := time.Now()
	c.agents[i].kill()
	c.sleep(after - time.Since(began))
	a, err := c.spawn(i)
	if err != nil {
		return err
	}
	c.agents[i] = a
	if c.kind.label == consul {
		return nil // it has no RPC
	}
	return c.connect(a)
}

// replace restarts an agent and waits until all know it.
func (c *cluster) replace(i int) error {
	if err := c.restart(i, 0); err != nil {
		return err
	}
	err := c.seenByAll(c.agents, c.agents[i].name, "alive")
	c.sleep(time.Second + rand.N(time.Second)) //nolint:gosec // any moment between two probes
	return err
}

// testLeaves measures the time until all agents see that a member has left.
func (b *bench) testLeaves() error {
	return inParallel(b.gossipAndSerf(agentKind{}), b.withCluster(b.set.small, func(c *cluster) error {
		var leaving sync.WaitGroup
		defer leaving.Wait()
		for k := range 3 {
			a := c.agents[c.victim(k)]
			began := time.Now()
			leaving.Go(func() { _ = a.rpc.Leave(c.ctx) }) // the connection may end before the answer
			if err := c.seenByAll(c.others(a), a.name, "left"); err != nil {
				return err
			}
			c.add(fmt.Sprintf("one of %d agents leaves: seen by all", len(c.agents)),
				"s", noTarget, time.Since(began).Seconds())
			if err := c.replace(c.victim(k)); err != nil {
				return err
			}
		}
		return nil
	}))
}

// testKills measures the detection of a killed agent whose host is still up.
func (b *bench) testKills() error {
	what := fmt.Sprintf("one of %d agents is killed, its host is up, %d times", b.set.small, b.set.trials)
	return inParallel(b.gossipAndSerf(agentKind{failures: true}), b.withCluster(b.set.small, func(c *cluster) error {
		return c.detect(what, c.set.trials, relative(0.2, serf), func(i int) { c.agents[i].kill() })
	}))
}

// testSilence measures the detection of a host that drops all packets. It needs many trials, which
// mostly wait, so it has several clusters of each program.
func (b *bench) testSilence() error {
	const copies = 3
	var clusters []*cluster
	for _, kind := range slices.Repeat(b.gossipAndSerf(agentKind{failures: true, hosts: true}), copies) {
		c, err := b.launch(kind, b.set.small) // in turn, or they would overload this host
		if err != nil {
			return fmt.Errorf("%s: %w", kind.label, err)
		}
		defer c.stop()
		clusters = append(clusters, c)
	}
	b.settle(b.set.small)
	trials := (b.set.silences + copies - 1) / copies
	what := fmt.Sprintf("one of %d hosts drops all packets, %d times", b.set.small, trials*copies)
	return inParallel(clusters, func(c *cluster) error { return c.detect(what, trials, relative(0.65, serf), c.net.Isolate) })
}

// detect measures the time from a fault until all other agents have marked the member as failed.
// In each trial, it applies fault to another agent, and restarts that agent afterwards.
func (c *cluster) detect(what string, trials int, goal target, fault func(i int)) error {
	for k := range trials {
		i := c.victim(k)
		began := time.Now()
		fault(i)

		seen := map[string]bool{} // the agents that have marked it
		var last time.Time
		for len(seen) < len(c.agents)-1 {
			if time.Since(began) > stepTimeout || c.ctx.Err() != nil {
				return fmt.Errorf("only %d agents have marked %s as failed", len(seen), c.agents[i].name)
			}
			for _, f := range c.failuresSince(began) {
				if f.member == c.agents[i].name && !seen[f.observer] {
					seen[f.observer] = true
					last = f.at
				}
			}
			c.sleep(pollEvery)
		}
		c.add(what+": marked as failed by all", "s", goal, last.Sub(began).Seconds())

		if c.net != nil {
			// The isolated agent suspects the others by now, so kill it before the isolation ends.
			c.agents[i].kill()
			c.net.Isolate(-1)
		}
		if err := c.replace(i); err != nil {
			return err
		}
	}
	return nil
}

// countFalseFailures adds a row with the number of members that any agent marks as failed because
// of what f does.
func (c *cluster) countFalseFailures(what string, f func() error) error {
	began := time.Now()
	if err := f(); err != nil {
		return err
	}
	c.sleep(5 * time.Second) // until suspicions have ended
	c.add(what+": members marked as failed", "", atMost(0), float64(c.failedSince(began)))
	return nil
}

// failedSince counts the members that any agent has marked as failed, and prints the first time of each.
func (c *cluster) failedSince(began time.Time) int {
	members := map[string]bool{}
	for _, f := range c.failuresSince(began) {
		if !members[f.member] {
			fmt.Fprintf(os.Stderr, "bench: %s: %s marked %s as failed after %v\n",
				c.kind.label, f.observer, f.member, f.at.Sub(began))
		}
		members[f.member] = true
	}
	return len(members)
}

// repeat calls f n times, one interval apart, each time for the next victim. Calls for different
// agents may overlap. Calls for the same agent run one after the other.
func (c *cluster) repeat(n int, interval time.Duration, f func(i int) error) error {
	began := time.Now()
	turns := make([][]int, len(c.agents)) // for each agent, the numbers of its calls
	for k := range n {
		turns[c.victim(k)] = append(turns[c.victim(k)], k)
	}
	return inParallel(turns, func(turn []int) error {
		return inTurn(turn, func(k int) error {
			c.sleep(time.Until(began.Add(time.Duration(k) * interval)))
			return f(c.victim(k))
		})
	})
}

// testRestarts counts the members that are marked as failed during quick, overlapping restarts.
func (b *bench) testRestarts() error {
	const down, interval = 900 * time.Millisecond, 500 * time.Millisecond
	return b.withCluster(b.set.small, func(c *cluster) error {
		what := fmt.Sprintf("one of %d agents is killed and restarted, %d times, every %g s",
			len(c.agents), c.set.repeated, interval.Seconds())
		var mu sync.Mutex
		var took []float64
		err := c.countFalseFailures(what, func() error {
			return c.repeat(c.set.repeated, interval, func(i int) error {
				began := time.Now()
				err := c.restart(i, down)
				mu.Lock()
				defer mu.Unlock()
				took = append(took, time.Since(began).Seconds())
				return err
			})
		})
		c.add("duration of these restarts", "s", noTarget, took...)
		return err
	})(b.gossip(agentKind{failures: true}))
}

const pause = 3 * time.Second

func (c *cluster) freeze(i int) error { return netns.Freeze(c.agents[i].cmd.Process, pause) }

// testOverlap counts the members that are marked as failed while several agents pause at once.
func (b *bench) testOverlap() error {
	const n, interval = 7, 700 * time.Millisecond
	return inParallel(b.gossipAndSerf(agentKind{failures: true}), b.withCluster(b.set.small, func(c *cluster) error {
		what := fmt.Sprintf("%d of %d agents pause for %g s (SIGSTOP), one every %g s",
			n, len(c.agents), pause.Seconds(), interval.Seconds())
		return c.countFalseFailures(what, func() error { return c.repeat(n, interval, c.freeze) })
	}))
}
