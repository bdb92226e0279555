package storesync

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// The pushes and comparisons of an agent do not grow with the reports of a rollout, also if these are too
// long for one message. Meanwhile, the drain of an instance is sent at once.
func TestReportsSharePackets(t *testing.T) {
	const agents, reports = 40, 400
	for loss, limit := range map[float64]time.Duration{0: 500 * time.Millisecond, 0.1: 10 * time.Second} {
		t.Run(fmt.Sprint("loss ", loss), func(t *testing.T) {
			test(t, agents, loss, func(t *testing.T, c *fleet) {
				time.Sleep(30 * time.Second)
				c.mu.Lock()
				c.asked, c.pushes = 0, 0
				c.mu.Unlock()
				for i := range reports {
					a := c.agents[i%agents]
					w := kv.Write{Key: fmt.Sprint("_rollout/report/", i, "/", a.name()), Value: []byte(strings.Repeat("x", 300+i))}
					if err := a.sync.cfg.Store.WriteReserved(w); err != nil {
						t.Fatal(err)
					}
					time.Sleep(2 * time.Millisecond)
				}
				c.mu.Lock()
				if pushes, asked := c.pushes/agents, c.asked/agents; pushes > reports/10 || asked > 4 {
					t.Errorf("for %d reports, an agent pushes %d times and asks %d questions", reports, pushes, asked)
				}
				c.mu.Unlock()
				c.agents[0].report(t, 0, 1)
				time.Sleep(20 * latency)
				for _, a := range c.agents {
					if loss == 0 && a.store.Get("_service/0/0") == nil {
						t.Errorf("agent %d lacks the instance", a.index)
					}
				}
				c.converge(t, limit)
			})
		})
	}
}

// In a large cluster, the drains of one wave go in rounds, and arrive after about SpreadTime.
func TestWaveOfLargeClusterUsesRounds(t *testing.T) {
	if testing.Short() {
		t.Skip("starts many stores")
	}
	const agents, drains = 130, 48
	test(t, agents, 0, func(t *testing.T, c *fleet) {
		time.Sleep(10 * time.Second)
		c.mu.Lock()
		c.pushes = 0
		c.mu.Unlock()
		for _, a := range c.agents[:drains] {
			a.report(t, 0, 1)
			time.Sleep(latency)
		}
		c.converge(t, c.agents[0].sync.replicator.SpreadTime(drains)*3/2)
		c.mu.Lock()
		defer c.mu.Unlock()
		if pushes := c.pushes / agents; pushes > drains/2 {
			t.Errorf("for %d drains, an agent pushes %d times", drains, pushes)
		}
	})
}
