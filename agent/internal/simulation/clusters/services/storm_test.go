package services

import (
	"flag"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/time/rate"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

var stormAgents = flag.Int("storm-agents", 20, "number of agents in TestStorm")

// While all checks change again and again, agents send few packets, each shows its own results at
// once, and all have the last results soon after.
func TestStorm(t *testing.T) { storm(t, *stormAgents, false) }

// No one forwards what a writer sends to all in a storm. Comparisons bring what a member has missed.
func TestStormWithBrokenLink(t *testing.T) { storm(t, 14, true) }

func storm(t *testing.T, n int, brokenLink bool) {
	const checks, turns, step = 10, 4, 200 * time.Millisecond
	clustertest.WithCluster(t, n, nil, func(t *testing.T, b *clustertest.Cluster) {
		for k := range n * checks {
			if err := b.Register(k%n, fmt.Sprintf(`{"name": "s%d", "check": {"ttl": "1h", "status": "passing"}}`, k/n)); err != nil {
				t.Fatal(err)
			}
		}
		report := func(i, check int, status service.Status) {
			request := api.CheckUpdateRequest{ID: fmt.Sprint("service:s", check), Status: status}
			if _, err := b.Nth(i).Session().CheckUpdate(t.Context(), request); err != nil {
				t.Fatal(err)
			}
			if own, _ := b.Nth(i).View().Load().Member(inmemory.Name(i)); own.Registered[check].Status != status {
				t.Fatalf("agent %d does not show its own result", i)
			}
		}
		// passing returns the time until each agent has so many passing instances.
		passing := func(want int) time.Duration {
			began := time.Now()
			for i := 0; i < n && time.Since(began) < time.Minute; {
				synctest.Wait()
				got := 0
				for _, d := range service.SelectEach(b.Nth(i).View().Load().Candidates(service.Selector{})) {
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

		if brokenLink {
			b.Net.Drop(func(from, to netip.AddrPort) bool { return from == inmemory.Addr(0) && to == inmemory.Addr(5) })
		}
		before, began := b.Net.Counters(), time.Now()
		for k := range turns * checks * n {
			report(k%n, k/n%checks, []service.Status{service.Critical, service.Passing}[k/n/checks%2])
			time.Sleep(step / time.Duration(n))
		}
		after, seconds := b.Net.Counters(), time.Since(began).Seconds()
		packets := float64(after.Packets-before.Packets) / float64(turns*checks*n*n)
		late := passing(n * checks)
		t.Logf("%.2f packets for each change and agent, %.1f connections a second for each agent; the last change is %v late",
			packets, float64(after.Dials-before.Dials)/float64(n)/seconds, late)
		if brokenLink {
			if late > 30*time.Second {
				t.Error("want at most 30 s")
			}
			return
		}
		if packets > 0.65 || late > 1500*time.Millisecond {
			t.Error("want at most 0.65 packets, and 1.5 s")
		}

		time.Sleep(2 * time.Second)
		if report(0, 0, service.Critical); passing(n*checks-1) > 10*time.Millisecond {
			t.Error("after the storm, a single change is not sent at once")
		}
	})
}

// Hosts get more changes than they could receive one by one. That makes changes late, and no member
// is marked as failed.
func TestOverloadOnlyDelays(t *testing.T) {
	const n, checks, turns, turn = 8, 4, 200, 50 * time.Millisecond
	clustertest.WithCluster(t, n, nil, func(t *testing.T, b *clustertest.Cluster) {
		for k := range n * checks {
			if err := b.Register(k%n, fmt.Sprintf(`{"name": "s%d", "check": {"ttl": "1h", "status": "passing"}}`, k/n)); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		// A host receives 150 packets a second, for 640 changes. The network asks twice about each.
		capacity := map[netip.AddrPort]*rate.Limiter{}
		for i := range n {
			capacity[inmemory.Addr(i)] = rate.NewLimiter(2*150, 2*150)
		}
		b.Net.Drop(func(_, to netip.AddrPort) bool { return !capacity[to].Allow() })

		behind := func() (instances int) {
			synctest.Wait()
			for i := range n {
				snap := b.Nth(i).View().Load()
				if alive := snap.Count(view.StatusAlive); alive != n {
					t.Fatalf("agent %d sees %d of %d members alive", i, alive, n)
				}
				for _, m := range snap.Members {
					own, _ := b.Agents[m.Name].View().Load().Member(m.Name)
					for k := range checks {
						if !m.Registered[k].Equal(own.Registered[k]) {
							instances++
						}
					}
				}
			}
			return instances
		}
		late := 0
		for k := range turns {
			for i := range n * checks {
				status := []service.Status{service.Critical, service.Passing}[k%2]
				request := api.CheckUpdateRequest{ID: fmt.Sprint("service:s", i/n), Status: status, Output: fmt.Sprint(k)}
				if _, err := b.Nth(i%n).Session().CheckUpdate(t.Context(), request); err != nil {
					t.Fatal(err)
				}
				time.Sleep(turn / (n * checks))
			}
			late = behind()
		}
		for range 100 { // longer than a suspicion
			time.Sleep(100 * time.Millisecond)
			behind()
		}
		if left := behind(); late == 0 || left > 0 {
			t.Errorf("%d instances were late at the end of the overload, and %d are 10 s later; want some, and none", late, left)
		}
	})
}

// The bytes that a change of status costs do not depend on the size of the definition.
func TestStatusIsSentWithoutDefinition(t *testing.T) {
	const n, size = 5, 20_000
	clustertest.WithCluster(t, n, nil, func(t *testing.T, b *clustertest.Cluster) {
		tags := strings.Repeat(`"`+strings.Repeat("t", 47)+`",`, size/50)
		if err := b.Register(0, `{"name": "web", "tags": [`+tags+`"v1"], "check": {"ttl": "1h", "status": "passing"}}`); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		before := b.Net.Counters()
		b.FailCheck(0)
		time.Sleep(10 * time.Millisecond)
		synctest.Wait()
		after := b.Net.Counters()
		for i := range n {
			if got := clustertest.WebStatus(b.Nth(i).View().Load(), 0); got != "critical" {
				t.Errorf("agent %d has the status %q", i, got)
			}
		}
		if sent := after.PacketBytes + after.StreamBytes - before.PacketBytes - before.StreamBytes; sent > size/2 {
			t.Errorf("%d agents sent %d bytes for a definition of %d", n, sent, size)
		}
	})
}
