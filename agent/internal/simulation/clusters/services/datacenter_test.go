package services

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
)

// lookUp returns the addresses of a name at the DNS server of an agent.
func lookUp(t *testing.T, a *node.Agent, name string) string {
	t.Helper()
	r := net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, a.DNSAddr())
	}}
	addrs, _ := r.LookupHost(t.Context(), name) // none after an error
	slices.Sort(addrs)
	return strings.Join(addrs, " ")
}

func TestDatacenterAndNodeMeta(t *testing.T) {
	t.Parallel()
	a := nodetest.Start(t, "site-a", func(cfg *agent.Config) {
		cfg.DNSAddr, cfg.HTTPAddr, cfg.DNS.AltZones = "127.0.0.1:0", "127.0.0.1:0", []string{"consul."}
		cfg.Datacenter, cfg.NodeMeta = "eu", map[string]string{"rack": "r1"}
	})
	agenttest.Poll(t, "the name with the datacenter", func() bool { return lookUp(t, a, "site-a.node.eu.consul.") == "127.0.0.1" }, func() string { return "" })
	if got := lookUp(t, a, "site-a.node.dc1.consul."); got != "" {
		t.Errorf("another datacenter has the address %s", got)
	}
	for request, want := range map[string]string{
		"GET catalog/datacenters":                   `200 ["eu"]`,
		"GET agent/self":                            `"Datacenter":"eu"`,
		"GET catalog/nodes?dc=eu&node-meta=rack:r1": `"Datacenter":"eu"`,
		"GET catalog/nodes?dc=dc1":                  "500 No path to datacenter",
	} {
		if got := clustertest.AskConsul(t, a, request, ""); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", request, got, want)
		}
	}
}
