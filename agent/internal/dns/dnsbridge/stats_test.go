package dnsbridge

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/dnsserver/dnsclient"
)

// TestStatistics: gossip info, the metrics and docs/reference/dns/server.md have the same names, including
// those for transfers, notifications and updates.
func TestStatistics(t *testing.T) {
	t.Parallel()
	b := newBridge(t, view.NewStore("a"), func(c *Config) {
		// No server listens at these addresses. The test does not need one.
		c.Replication = config.Replication{
			Transfer: []string{"192.0.2.1"}, Notify: []string{"127.0.0.1:9"}, UpdateServer: "127.0.0.1:9", UpdateZone: "example.com", UpdateOwner: "x",
		}
	})
	if err := b.Start(); err != nil {
		t.Fatal(err)
	}
	before := b.read()
	if a, err := dnsclient.Lookup(t.Context(), b.Addr(), "gossip", "AXFR"); err != nil || a.Rcode != "REFUSED" {
		t.Fatal(a, err)
	}
	now := b.read()
	memory := metrics.NewInmemSink(time.Hour, time.Hour)
	config := metrics.DefaultConfig("serf-agent")
	config.EnableHostname, config.EnableRuntimeMetrics = false, false
	m, err := metrics.New(config, memory)
	if err != nil {
		t.Fatal(err)
	}
	now.emit(m, &before)
	got := memory.Data()[0]
	got.RLock()
	defer got.RUnlock()
	if n := got.Counters["serf-agent.gossip.dns.transfers_refused"].AggregateSample; n == nil || n.Sum != 1 {
		t.Errorf("the refused transfer is not among the metrics: %v", got.Counters)
	}
	handbook, err := os.ReadFile("../../../../docs/reference/dns/server.md")
	if err != nil {
		t.Fatal(err)
	}
	stats := b.Stats()
	for name := range now.gauges {
		if _, ok := got.Gauges["serf-agent.gossip.dns."+name]; !ok {
			t.Errorf("no gauge %s", name)
		}
	}
	for _, name := range append(keys(now.server.Counts), keys(now.gauges)...) {
		if stats[name] == "" {
			t.Errorf("gossip info lacks %s", name)
		}
		if !strings.HasPrefix(name, "replies_") && !strings.HasPrefix(name, "type_") && !strings.Contains(string(handbook), "`"+name+"`") {
			t.Errorf("docs/reference/dns/server.md lacks `%s`", name)
		}
	}
	for _, name := range []string{"transfers_full", "notifies_sent", "update_failures", "update_held", "problems", "stale"} {
		if stats[name] == "" {
			t.Errorf("nothing counts %s", name)
		}
	}
}

func keys[V any](m map[string]V) (out []string) {
	for k := range m {
		out = append(out, k)
	}
	return out
}
