package services

import (
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// TestServicesInDNS: an agent answers with the instances of another one, in both zones, and follows
// their state.
func TestServicesInDNS(t *testing.T) {
	t.Parallel()
	dig := harness.Program(t, "dig")
	a := nodetest.Start(t, "dns-a", func(cfg *agent.Config) {
		cfg.DNSAddr = "127.0.0.1:0"
		cfg.DNS.AltZones = []string{"consul."}
	})
	b := nodetest.Start(t, "dns-b", func(cfg *agent.Config) {
		cfg.StartJoin = []string{a.GossipAddr()}
	})
	for _, definition := range []string{
		`{"id": "web-1", "name": "web", "port": 8001, "tags": ["v1"]}`,
		`{"id": "web-2", "name": "web", "port": 8002, "tags": ["v2"], "address": "10.0.0.9", "weights": {"passing": 3}}`,
		`{"name": "db", "port": 5432, "address": "db.invalid"}`,
		`{"name": "job", "port": 1, "check": {"ttl": "1h"}}`,
	} {
		if _, err := b.Session().ServiceRegister(t.Context(), api.ServiceRegisterRequest{Definition: []byte(definition)}); err != nil {
			t.Fatal(err)
		}
	}
	_, port, err := net.SplitHostPort(a.DNSAddr())
	if err != nil {
		t.Fatal(err)
	}
	check := func(name, want string) {
		t.Helper()
		var got string
		agenttest.Poll(t, name+": "+want, func() bool {
			out, err := exec.CommandContext(t.Context(), dig, append([]string{"@127.0.0.1", "-p", port, "+short"}, strings.Fields(name)...)...).Output()
			if err != nil {
				t.Fatalf("dig %s: %v", name, err)
			}
			lines := strings.Split(strings.TrimSpace(string(out)), "\n")
			slices.Sort(lines)
			got = strings.Join(lines, ", ")
			return got == want
		}, func() string { return got })
	}
	check("web.service.gossip", "10.0.0.9, 127.0.0.1")
	check("web.service.gossip SRV", "0 21845 8001 dns-b.node.gossip., 0 65535 8002 0a000009.addr.gossip.")
	check("v2.web.service.gossip SRV", "0 65535 8002 0a000009.addr.gossip.")
	check("0a000009.addr.gossip", "10.0.0.9")
	check("db.service.gossip", "db.invalid.")
	check("job.service.gossip", "")
	check("web.service.dc1.consul SRV", "1 1 8001 dns-b.node.consul., 1 3 8002 0a000009.addr.consul.")
	check("_web._v1.service.consul SRV", "1 1 8001 dns-b.node.consul.")
	check("dns-b.node.consul", "127.0.0.1")

	if _, err := b.Session().CheckUpdate(t.Context(), api.CheckUpdateRequest{ID: "service:job", Status: "passing"}); err != nil {
		t.Fatal(err)
	}
	check("job.service.gossip", "127.0.0.1")
	if _, err := b.Session().ServiceMaintenance(t.Context(), api.ServiceMaintenanceRequest{ID: "web-2", On: true}); err != nil {
		t.Fatal(err)
	}
	check("web.service.consul", "127.0.0.1")
}
