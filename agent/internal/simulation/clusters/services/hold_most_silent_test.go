package services

import (
	"context"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
	"github.com/gossip/gossip/agent/service"
)

func offersWeb(cfg *agent.Config) { cfg.Tags = map[string]string{"svc:web": "80"} }

// expectActive checks how many instances get traffic in the view of an agent.
func expectActive(b *clustertest.Cluster, when string, agent, want int) {
	b.T.Helper()
	got, snap := 0, b.Agents[inmemory.Name(agent)].View().Load()
	for _, d := range service.Select(snap.Candidates(service.Selector{Name: "web"})) {
		if d.Traffic == service.TrafficActive {
			got++
		}
	}
	if got != want {
		b.T.Errorf("%s: agent %d has %d active instances, want %d; %+v", when, agent, got, want, snap.Confidence)
	}
}

// TestHold: an agent that reaches nothing holds failed members until the limit, also if a tag changes
// meanwhile. One that reaches another member does not hold instances whose ports are silent.
func TestHold(t *testing.T) {
	small := map[netip.AddrPort]int{inmemory.Addr(0): 1, inmemory.Addr(1): 1}
	for name, tt := range map[string]struct {
		fault              func(*simnet.Network)
		held, after, other int // instances during and after the hold, and meanwhile on the last agent
	}{
		"minority": {func(n *simnet.Network) { n.Partition(func(a netip.AddrPort) int { return small[a] }) }, 2, 2, 3},
		"one host rejects": {func(n *simnet.Network) {
			n.Reject(func(_ string, from, to netip.AddrPort) bool {
				return from == inmemory.Addr(0) || to == inmemory.Addr(0)
			})
		}, 5, 1, 4},
		"all hosts reject": {func(n *simnet.Network) { n.Reject(func(string, netip.AddrPort, netip.AddrPort) bool { return true }) }, 5, 1, 5},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.WithCluster(t, 5, offersWeb, func(t *testing.T, b *clustertest.Cluster) {
				tt.fault(b.Net)
				time.Sleep(2 * time.Minute)
				if err := b.Agents[inmemory.Name(0)].Session().UpdateTags(t.Context(), map[string]string{"version": "2"}, nil); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Minute)
				expectActive(b, "during the hold", 0, tt.held)
				expectActive(b, "during the hold", 4, tt.other)
				time.Sleep(4 * time.Minute)
				expectActive(b, "after the hold", 0, tt.after)
			})
		})
	}
}

// All web hosts vanish, so the last agent holds them. Then a foreign host gets the address of one.
func TestForeignHostDoesNotTakeAllTraffic(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		var reused atomic.Bool
		dial := func(_ context.Context, _, addr string) (net.Conn, error) {
			if !reused.Load() || netip.MustParseAddrPort(addr).Addr() != inmemory.Addr(1).Addr() {
				return nil, os.ErrDeadlineExceeded
			}
			conn, _ := net.Pipe()
			return conn, nil
		}
		network := simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond})
		b := &clustertest.Cluster{Cluster: inmemory.New(t, network, func(addr netip.AddrPort, cfg agent.Config) *clustertest.Agent {
			if addr != inmemory.Addr(0) {
				offersWeb(&cfg)
			}
			return clustertest.StartAgent(t, network, addr, cfg, host.Host{DialService: dial})
		})}
		defer b.End()
		b.Form(3, nil)
		network.Drop(func(_, _ netip.AddrPort) bool { return true })
		time.Sleep(25 * time.Second)
		expectActive(b, "alone", 0, 2)
		reused.Store(true)
		time.Sleep(25 * time.Second)
		expectActive(b, "after the address was reused", 0, 2)
	})
}
