package members

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
)

// TestPartitionHeals: a network partition lasts longer than failed members stay in the list. When
// the network is repaired, the parts rejoin, by their seeds or by remembered addresses. Members
// that died or were removed in the meantime keep their status.
func TestPartitionHeals(t *testing.T) {
	t.Run("without seeds", func(t *testing.T) {
		clustertest.Simulate(t, func(t *testing.T) { partition(t, 10, false) })
	})
	t.Run("with seeds", func(t *testing.T) {
		clustertest.Simulate(t, func(t *testing.T) { partition(t, 10, true) })
	})
}

func partition(t *testing.T, n int, seeds bool) {
	b := clustertest.NewOn(t, simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond, Jitter: time.Millisecond}))
	defer b.End()
	name := func(i int) string { return fmt.Sprintf("n%02d", i) }
	addr := func(i int) netip.AddrPort {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)}), 7946)
	}
	for i := range n {
		a := b.Start(name(i), addr(i), func(cfg *agent.Config) {
			cfg.ReconnectTimeout = 2 * time.Minute
			if seeds && i > 0 {
				cfg.StartJoin = []string{addr(0).String()}
			}
		})
		if !seeds && i > 0 {
			if _, err := a.Join(t.Context(), []string{addr(0).String()}, false); err != nil {
				t.Fatal(err)
			}
		}
	}
	b.Sees(n, inmemory.Everyone, 5*time.Minute) // a regular exchange of state repairs what gossip has left out

	right := func(i int) bool { return i >= n/2 }
	b.Net.Partition(func(a netip.AddrPort) int {
		if right(int(a.Addr().As4()[3]) - 1) {
			return 1
		}
		return 0
	})
	// In the second half, one agent dies, and another one dies and is removed.
	b.Stop(name(n - 1))
	b.Stop(name(n - 2))
	onRight := func(s string) bool { return s >= name(n/2) }
	onLeft := func(s string) bool { return !onRight(s) }
	// A push/pull may bring the leave before the intent. It does not contain that the member was
	// removed.
	heardOfLeave := func(at string, i int, status string) bool { return i == n-2 && onRight(at) && status == "left" }
	b.Sees(n/2-2, onRight, time.Minute)
	if err := b.Agents[name(n-3)].Session().ForceLeave(t.Context(), name(n-2), true); err != nil {
		t.Error(err)
	}
	b.Sees(n/2, onLeft, 2*time.Minute)
	time.Sleep(10 * time.Minute)
	for at := range b.Agents {
		for i := range n {
			other := name(i)
			want := "alive"
			if onLeft(at) != onLeft(other) || i >= n-2 {
				want = "unknown"
			}
			if got := b.Status(at, other); got != want && !heardOfLeave(at, i, got) {
				t.Fatalf("cut in half, %s is %s to %s, want %s", other, got, at, want)
			}
		}
	}

	b.Net.Partition(func(netip.AddrPort) int { return 0 })
	took := b.Sees(n-2, inmemory.Everyone, 10*time.Minute)
	t.Logf("one cluster again after %v", took)
	time.Sleep(time.Minute)
	b.Sees(n-2, inmemory.Everyone, time.Minute)
	for at := range b.Agents {
		for _, i := range []int{n - 2, n - 1} {
			if got := b.Status(at, name(i)); got != "unknown" && !heardOfLeave(at, i, got) {
				t.Errorf("the dead %s is %s to %s", name(i), got, at)
			}
		}
	}
}
