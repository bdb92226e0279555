package agent

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/host"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
)

// bubble is a cluster of agents on a network in memory. Its tests are not parallel: a simulation
// never waits, so it would starve the agents with real sockets in this process.
type bubble struct{ *inmemory.Cluster[*Agent] }

var nthName, nthAddr, everyone = inmemory.Name, inmemory.Addr, inmemory.Everyone

// simulate runs a test of whole agents in virtual time. It skips outside of synctest.Test, which
// reports a skipped test as passed.
func simulate(t *testing.T, test func(*testing.T)) {
	t.Helper()
	if testing.Short() {
		t.Skip("simulates a cluster")
	}
	synctest.Test(t, test)
}

func bubbleOn(t *testing.T, network *simnet.Network) *bubble {
	return &bubble{inmemory.New(t, network, func(addr netip.AddrPort, cfg Config) *Agent {
		return startSimulated(t, network, addr, cfg, host.Host{})
	})}
}

// startSimulated starts an agent that opens no socket.
func startSimulated(tb testing.TB, network *simnet.Network, addr netip.AddrPort, cfg Config, on host.Host) *Agent {
	tb.Helper()
	cfg.Bind = addr.String()
	a, err := New(cfg, Options{})
	if err != nil {
		tb.Fatal(err)
	}
	if err := inmemory.Boot(tb.Context(), a, network, addr, on); err != nil {
		tb.Fatal(err)
	}
	return a
}

// withCluster runs a test with agents that have known each other for a while.
func withCluster(t *testing.T, agents int, change func(*Config), test func(*testing.T, *bubble)) {
	simulate(t, func(t *testing.T) {
		b := bubbleOn(t, simnet.New(simnet.Options{Seed: 1, Delay: time.Millisecond}))
		defer b.End()
		b.Form(agents, change)
		test(t, b)
	})
}
