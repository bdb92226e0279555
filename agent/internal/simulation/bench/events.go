//go:build linux

package bench

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// deliveryTimeout is how long tests wait for an event or an answer. If Serf misses an event, it
// needs the next exchange of state, up to minutes later.
const deliveryTimeout = 5 * time.Second

// testFewEvents measures events, queries and joins in a small cluster of gossip, and of Serf.
func (b *bench) testFewEvents() error {
	return inTurn(b.gossipAndSerf(agentKind{}), b.withCluster(b.set.small, func(c *cluster) error {
		if err := c.events(relative(0.02, serf)); err != nil {
			return err
		}
		return c.queriesAndJoins()
	}))
}

// testEvents measures events in a large cluster. It leaves out Serf, because testFewEvents has the
// comparison.
func (b *bench) testEvents() error {
	return b.withCluster(b.set.large, func(c *cluster) error { return c.events(atMost(15)) })(b.gossip(agentKind{}))
}

func (c *cluster) events(goal target) error {
	took, late, err := c.fire(c.set.events, 200*time.Millisecond, deliveryTimeout)
	if err == nil {
		c.add(fmt.Sprintf("an event reaches all of %d agents, %d times", len(c.agents), len(took)), "ms", goal, took...)
		c.sum(fmt.Sprintf("events that had not reached all of %d after %g s", len(c.agents), deliveryTimeout.Seconds()),
			atMost(0), float64(late))
	}
	return err
}

func (c *cluster) random() *agent {
	return c.agents[rand.IntN(len(c.agents))] //nolint:gosec // any will do
}

// fire sends n events from random agents, at most one in each interval. It returns the milliseconds
// until the last agent had each, and the number of events that took longer than timeout.
func (c *cluster) fire(n int, interval, timeout time.Duration) (took []float64, late int, err error) {
	defer c.listen(nil)
	for i := range n {
		name := fmt.Sprint("bench-", i)
		var heard atomic.Int64
		last := make(chan time.Time, 1)
		all := int64(len(c.agents))
		c.listen(func(_ *agent, e *api.UserEventRecord) {
			if e.Name == name && heard.Add(1) == all {
				last <- time.Now()
			}
		})

		began := time.Now()
		if err := c.random().rpc.UserEvent(c.ctx, name, []byte("0123456789abcdef"), false /* coalesce */); err != nil {
			return nil, 0, err
		}
		select {
		case at := <-last:
			took = append(took, ms(at.Sub(began)))
		case <-time.After(timeout):
			took = append(took, ms(timeout))
			late++
		}
		c.sleep(interval - time.Since(began))
	}
	return took, late, nil
}

// queriesAndJoins measures how long it takes until all agents have answered a query, and then how
// long until all know a new agent.
func (c *cluster) queriesAndJoins() error {
	const queries, joins = 15, 3
	n := len(c.agents)
	missing := 0
	for range queries {
		began := time.Now()
		q, err := c.random().rpc.Query(c.ctx, api.QueryRequest{Name: "bench", RequestAck: true, Timeout: deliveryTimeout})
		if err != nil {
			return err
		}
		answers := 0
		for rec := range q.C() {
			if rec.Type == api.QueryRecordResponse {
				answers++
			}
			if answers == n {
				break
			}
		}
		c.add(fmt.Sprintf("all of %d agents answer a query, %d times", n, queries), "ms", noTarget, ms(time.Since(began)))
		missing += n - answers
		_ = q.Close()
		c.sleep(200 * time.Millisecond)
	}
	c.add(fmt.Sprintf("answers missing after %g s", deliveryTimeout.Seconds()), "", atMost(0), float64(missing))

	if err := c.invite(n + joins); err != nil {
		return err
	}
	for range joins {
		began := time.Now()
		a, err := c.grow()
		if err != nil {
			return err
		}
		if err := c.seenByAll(c.agents[:n], a.name, "alive"); err != nil {
			return err
		}
		c.add(fmt.Sprintf("another agent starts: all %d know it", n), "s", noTarget, time.Since(began).Seconds())
		c.sleep(time.Second)
	}
	return nil
}

// testLoss measures events while 10 % of the packets are lost.
func (b *bench) testLoss() error {
	return inParallel(b.gossipAndSerf(agentKind{hosts: true}), b.withCluster(b.set.small, func(c *cluster) error {
		c.net.Lose(0.1)
		took, late, err := c.fire(c.set.events, 0, deliveryTimeout)
		if err != nil {
			return err
		}
		c.add(fmt.Sprintf("10 %% packet loss: an event reaches all of %d agents, %d times", len(c.agents), len(took)),
			"ms", noTarget, took...)
		c.add(fmt.Sprintf("10 %% packet loss: events that had not reached all after %g s", deliveryTimeout.Seconds()),
			"", atMost(0), float64(late))
		return nil
	}))
}

// flood sends rate events a second through the first receiver. It returns how many the worst
// receiver lacks 2 s after the last one, including those that the sender refused.
func (c *cluster) flood(receivers []*agent, rate, seconds int) (missed int, err error) {
	const callers = 8
	prefix := fmt.Sprintf("r%d-", rate)

	// Record the names of the events that each receiver gets.
	var mu sync.Mutex
	got := map[*agent]map[string]bool{}
	for _, a := range receivers {
		got[a] = map[string]bool{}
	}
	defer c.listen(nil)
	c.listen(func(a *agent, e *api.UserEventRecord) {
		mu.Lock()
		defer mu.Unlock()
		if got[a] != nil && strings.HasPrefix(e.Name, prefix) {
			got[a][e.Name] = true
		}
	})

	// The callers take the events in turn. Event k is due k/rate seconds after the start.
	var all sync.WaitGroup
	began := time.Now()
	for i := range callers {
		all.Go(func() {
			for k := i; k < rate*seconds; k += callers {
				c.sleep(time.Until(began.Add(time.Duration(k) * time.Second / time.Duration(rate))))
				_ = receivers[0].rpc.UserEvent(c.ctx, fmt.Sprint(prefix, k), make([]byte, 32), false /* coalesce */)
			}
		})
	}
	all.Wait()

	if took := time.Since(began).Seconds(); took > 1.1*float64(seconds) {
		c.note("%s accepted only %.0f of %d events a second.", c.kind.label, float64(rate*seconds)/took, rate)
	}

	c.sleep(2 * time.Second)
	mu.Lock()
	defer mu.Unlock()
	for _, names := range got {
		missed = max(missed, rate*seconds-len(names))
	}
	return missed, c.ctx.Err()
}

// testRates measures the share of events that three agents miss at high rates.
func (b *bench) testRates() error {
	const seconds = 5
	return inTurn(b.gossipAndSerf(agentKind{}), b.withCluster(3, func(c *cluster) error {
		for _, rate := range []int{400, 4000} {
			missed, err := c.flood(c.agents, rate, seconds)
			if err != nil {
				return err
			}
			c.add(fmt.Sprintf("3 agents, %d events a second for %d s: missed after 2 s", rate, seconds),
				"%", atMost(0), 100*float64(missed)/float64(rate*seconds))
		}
		return nil
	}))
}

// testMissed counts the events that agents miss while one agent is killed and another joins. It has
// a cluster for each possible victim, because the effect depends on its position relative to the
// sender. It leaves out Serf, which misses events at this rate without any fault, as testRates
// shows.
func (b *bench) testMissed() error {
	const size, rate, seconds = 6, 400, 6
	what := fmt.Sprintf("%d events a second, one of %d agents is killed, another joins: "+
		"missed of %d after 2 s, worst of %d clusters", rate, size, rate*seconds, size-1)
	missed := make([]int, size)
	err := inTurn([]int{1, 2, 3, 4, 5}, func(i int) error {
		trial := func(c *cluster) (err error) {
			missed[i], err = c.floodDuringChurn(i, rate, seconds)
			return err
		}
		return b.withCluster(size, trial)(b.gossip(agentKind{}))
	})

	if err == nil {
		b.add(what, "", atMost(0), float64(slices.Max(missed)))
	}
	return err
}

// floodDuringChurn is like flood, but kills the agent victim after a third of the time, and starts a
// new agent after two thirds. Neither of the two counts as a receiver.
func (c *cluster) floodDuringChurn(victim, rate, seconds int) (missed int, err error) {
	receivers := c.others(c.agents[victim])
	third := time.Duration(seconds) * time.Second / 3
	joined := make(chan error)
	go func() {
		c.sleep(third)
		c.agents[victim].kill()
		c.sleep(third)
		_, err := c.grow()
		joined <- err
	}()
	missed, err = c.flood(receivers, rate, seconds)
	return missed, errors.Join(err, <-joined)
}
