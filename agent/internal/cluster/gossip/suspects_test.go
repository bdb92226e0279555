package gossip_test

import (
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/internal/view"
)

// reports records the calls of Config.Suspects, by the name of the agent.
type reports struct {
	mu    sync.Mutex
	calls map[string][][]string
}

func (r *reports) of(name string) [][]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.calls[name])
}

func (r *reports) suspects(nd *node) []string {
	if calls := r.of(nd.view.Load().Local); len(calls) > 0 {
		return calls[len(calls)-1]
	}
	return nil
}

func startReportingCluster(t *testing.T, n int) (*cluster, *reports) {
	r := &reports{calls: map[string][][]string{}}
	c := startCluster(t, 0, "lan")
	c.change = func(cfg *gossip.Config) {
		cfg.Suspects = func(names []string) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.calls[cfg.Name] = append(r.calls[cfg.Name], names)
		}
	}
	for i := range n {
		c.start(i, "lan")
	}
	c.converge()
	return c, r
}

func TestSuspicionLastsUntilTheReturn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, r := startReportingCluster(t, 9)
		defer c.stop()
		time.Sleep(time.Minute)
		r.mu.Lock()
		if len(r.calls) > 0 {
			t.Errorf("an idle cluster has reports of %v", slices.Sorted(maps.Keys(r.calls)))
		}
		r.mu.Unlock()

		c.isolate(8)
		c.await("the suspicion", 10*time.Second, 8, func(nd *node) bool { return len(r.suspects(nd)) > 0 })
		if failed := c.nodes[0].count(view.StatusFailed); failed > 0 {
			t.Error("the suspicion was reported only after the failure")
		}

		c.await("the failure", 10*time.Second, 8, func(nd *node) bool { return nd.count(view.StatusFailed) == 1 })
		if got := r.of("n000"); len(got) != 1 || !slices.Equal(got[0], []string{"n008"}) {
			t.Errorf("until the failure, the reports are %v", got)
		}

		c.isolate(-1)
		c.nodes[8].gossip.Exchange("n000", addr(0).String())
		c.await("the return", time.Minute, 8, func(nd *node) bool {
			return !slices.Contains(r.suspects(nd), "n008")
		})
	})
}

func TestRefutationEndsTheSuspicion(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, r := startReportingCluster(t, 9)
		defer c.stop()

		c.isolate(8)
		c.await("the suspicion", 10*time.Second, 8, func(nd *node) bool { return len(r.suspects(nd)) > 0 })
		c.isolate(-1)
		c.await("the refutation", 5*time.Second, -1, func(nd *node) bool { return len(r.suspects(nd)) == 0 })
	})
}

// A host that stalls suspects a healthy one. That suspicion must not wait for the other host's stall.
func TestStallsInTurnFailNoMember(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, _ := startReportingCluster(t, 4)
		defer c.stop()

		const stall = 1200 * time.Millisecond
		for n := range 60 {
			c.isolate(n % 3)
			time.Sleep(stall)
			c.isolate(-1)
			time.Sleep(stall + time.Duration(n%7)*10*time.Millisecond)
		}

		c.mu.Lock()
		defer c.mu.Unlock()
		if len(c.gone) > 0 {
			t.Errorf("%d failures: %v", len(c.gone), c.gone)
		}
	})
}
