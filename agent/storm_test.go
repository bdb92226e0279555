package agent

import (
	"flag"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

var stormAgents = flag.Int("storm-agents", 20, "number of agents in TestStorm")

// While all checks change again and again, agents send few packets, each shows its own results at
// once, and all have the last results soon after.
func TestStorm(t *testing.T) {
	const checks, turns, step = 10, 4, 200 * time.Millisecond
	n := *stormAgents
	withCluster(t, n, nil, func(t *testing.T, b *bubble) {
		for k := range n * checks {
			if err := b.register(k%n, fmt.Sprintf(`{"name": "s%d", "check": {"ttl": "1h", "status": "passing"}}`, k/n)); err != nil {
				t.Fatal(err)
			}
		}
		report := func(i, check int, status service.Status) {
			request := api.CheckUpdateRequest{ID: fmt.Sprint("service:s", check), Status: status}
			if _, err := b.nth(i).CheckUpdate(t.Context(), request); err != nil {
				t.Fatal(err)
			}
			if own, _ := b.nth(i).View().Load().Member(nthName(i)); own.Registered[check].Status != status {
				t.Fatalf("agent %d does not show its own result", i)
			}
		}
		// passing returns the time until each agent has so many passing instances.
		passing := func(want int) time.Duration {
			began := time.Now()
			for i := 0; i < n && time.Since(began) < time.Minute; {
				synctest.Wait()
				got := 0
				for _, d := range service.SelectEach(b.nth(i).View().Load().Candidates(service.Selector{})) {
					if d.State == service.StateServing {
						got++
					}
				}
				if got == want {
					i++
				} else {
					time.Sleep(10 * time.Millisecond)
				}
			}
			return time.Since(began)
		}
		time.Sleep(10 * time.Second)

		before, began := b.net.Counters(), time.Now()
		for k := range turns * checks * n {
			report(k%n, k/n%checks, []service.Status{service.Critical, service.Passing}[k/n/checks%2])
			time.Sleep(step / time.Duration(n))
		}
		after, seconds := b.net.Counters(), time.Since(began).Seconds()
		packets := float64(after.Packets-before.Packets) / float64(turns*checks*n*n)
		late := passing(n * checks)
		t.Logf("%.2f packets for each change and agent, %.1f connections a second for each agent; the last change is %v late",
			packets, float64(after.Dials-before.Dials)/float64(n)/seconds, late)
		if packets > 0.8 || late > 1500*time.Millisecond {
			t.Error("want at most 0.8 packets, and 1.5 s")
		}

		time.Sleep(2 * time.Second)
		if report(0, 0, service.Critical); passing(n*checks-1) > 10*time.Millisecond {
			t.Error("after the storm, a single change is not sent at once")
		}
	})
}
