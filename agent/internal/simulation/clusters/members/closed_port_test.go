package members

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
	"github.com/gossip/gossip/agent/internal/system/codes"
)

// withoutDNS keeps the doctor from querying DNS on the real network.
func withoutDNS(cfg *agent.Config) { cfg.DNSAddr = "" }

// portWarnings returns what 'gossip status' gets from an agent about closed ports, within a time.
func portWarnings(c *clustertest.Cluster, host int, limit time.Duration) string {
	c.T.Helper()
	report, err := c.Nth(host).Session().Doctor(c.T.Context(), api.DoctorRequest{Node: inmemory.Name(host)})
	c.Must(err)
	if took := time.Duration(report.Took); took > limit {
		c.T.Errorf("the test on host %d takes %v, want at most %v", host, took, limit)
	}

	var texts []string
	for _, f := range report.Local {
		if f.Code == codes.TCPFailing {
			text, _, _ := strings.Cut(f.Text, ", so")
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, "; ")
}

func TestClosedPortIsNamedOnBothSides(t *testing.T) {
	clustertest.WithCluster(t, 3, withoutDNS, func(t *testing.T, c *clustertest.Cluster) {
		want := func(host int, text string) {
			t.Helper()
			if got := portWarnings(c, host, 100*time.Millisecond); got != text {
				t.Errorf("host %d: got %q, want %q", host, got, text)
			}
		}

		c.Net.Reject(func(network string, _, to netip.AddrPort) bool { return network == "tcp" && to == inmemory.Addr(2) })
		want(0, "the TCP port of n002 is closed to n000")
		want(2, "the TCP port of n002 is closed to n000, n001")

		// A rule against outgoing connections is reported only on its own host.
		c.Net.Reject(func(network string, from, _ netip.AddrPort) bool { return network == "tcp" && from == inmemory.Addr(2) })
		want(0, "")
		want(2, "the TCP port of n000, n001 is closed to n002")

		c.Net.Reject(func(string, netip.AddrPort, netip.AddrPort) bool { return false })
		want(2, "")
	})
}

func TestOpenPortIsNotReportedAsClosed(t *testing.T) {
	other := inmemory.Addr(1)
	for name, disturb := range map[string]func(*clustertest.Cluster){
		"busy":    func(c *clustertest.Cluster) { c.Net.Lag(other, 400*time.Millisecond) },
		"distant": func(c *clustertest.Cluster) { c.Net.DelayAt(other, 110*time.Millisecond) },
		"frozen":  func(c *clustertest.Cluster) { c.Net.Freeze(other, 2*time.Second) },
		"lossy":   func(c *clustertest.Cluster) { c.Net.Loss(0.05) },
		"dead":    func(c *clustertest.Cluster) { c.Net.LossAt(other, 1) },
		"stopped": func(c *clustertest.Cluster) { c.Stop(inmemory.Name(1)) },
		"restarted": func(c *clustertest.Cluster) {
			c.Stop(inmemory.Name(1))
			c.StartNth(1, withoutDNS)
		},
	} {
		t.Run(name, func(t *testing.T) {
			clustertest.WithCluster(t, 2, withoutDNS, func(t *testing.T, c *clustertest.Cluster) {
				disturb(c)
				for range 10 {
					if got := portWarnings(c, 0, 2*time.Second); got != "" {
						t.Fatal(got)
					}
				}
			})
		})
	}
}
