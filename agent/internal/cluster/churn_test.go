package cluster

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/dns/dnsbridge"
	"github.com/gossip/gossip/agent/internal/simulation/simnet"
)

// BenchmarkChurn measures the cost of a member that joins and fails, for an agent with DNS. The
// cost depends on the number of failed members.
func BenchmarkChurn(b *testing.B) {
	for _, known := range []int{100, 1000, 10000} {
		b.Run(fmt.Sprint(known), func(b *testing.B) {
			cfg := config.Default()
			cfg.NodeName, cfg.LogLevel = "self", "ERR"
			a := startSimulated(b, simnet.New(simnet.Options{}), netip.MustParseAddrPort("10.255.0.1:7946"), cfg)
			defer func() { _ = a.Stop(b.Context()) }()
			serveDNS(b, a)
			next := 0
			comeAndFail := func() {
				n := state.Node{Name: fmt.Sprintf("node-%06d", next*7919%1000000), Addr: netip.AddrFrom4([4]byte{10, byte(next >> 16), byte(next >> 8), byte(next)}), Port: 7946}
				next++
				a.core.Post(state.NodeJoin{Node: n})
				a.core.Inspect(func(*state.State) {}) // waits until the view is published
				a.core.Post(state.NodeLeave{Node: n})
				a.core.Inspect(func(*state.State) {})
			}
			for range known {
				comeAndFail()
			}
			for b.Loop() {
				comeAndFail()
			}
		})
	}
}

func serveDNS(b *testing.B, m *member) {
	cfg, err := dnsbridge.Settings(m.cfg, "")
	if err != nil {
		b.Fatal(err)
	}
	cfg.Server.Addr, cfg.Log = "127.0.0.1:0", m.log
	bridge, err := dnsbridge.New(cfg, m.view)
	if err == nil {
		err = bridge.Start()
	}
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = bridge.Close() })
}
