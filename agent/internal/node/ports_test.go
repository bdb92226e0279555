package node_test

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// An agent beside Consul runs, reports the ports, leaves them to Consul in its restart, and takes them
// when Consul is gone. Addresses without DNSAddrSet and HTTPAddrSet stand for the default ones.
func TestDefaultPortsAreTaken(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for the ports")
	}
	t.Parallel()
	dnsAddr, httpAddr := loopback.Addr(t), loopback.Addr(t)
	startConsul := func() (stop func()) {
		var dns net.PacketConn
		var web net.Listener
		harness.Within(t, time.Second, harness.Interval, func() (err error) {
			dns, err = net.ListenPacket("udp", dnsAddr)
			return err
		})
		harness.Within(t, time.Second, harness.Interval, func() (err error) {
			web, err = net.Listen("tcp", httpAddr)
			return err
		})
		return func() {
			dns.Close()
			web.Close()
		}
	}

	stopConsul := startConsul()
	a := nodetest.Start(t, "a", func(cfg *agent.Config) { cfg.DNSAddr, cfg.HTTPAddr = dnsAddr, httpAddr })
	wantFaults := func(want ...string) error {
		report, err := a.Session().Doctor(t.Context(), api.DoctorRequest{Node: "a"})
		var got []string
		for _, f := range report.Local {
			if f.Level == api.LevelFault {
				got = append(got, f.Check+" "+f.Code)
			}
		}
		if err != nil || !slices.Equal(got, want) {
			return fmt.Errorf("the faults are %q, want %q; error: %v", got, want, err)
		}
		return nil
	}
	if err := wantFaults("dns port-taken", "http port-taken"); err != nil {
		t.Error(err)
	}
	if why := a.View().Load().Confidence.Unready(); why != "" {
		t.Errorf("the agent %s", why)
	}

	stopConsul()
	tookPort := harness.That("the agent listens", func() bool { return a.DNSAddr() != "" || a.HTTPAddr() != nil })
	if harness.Poll(3*time.Second, harness.Interval, tookPort) == nil {
		t.Fatal("the agent has taken a port in the restart of Consul")
	}
	stopConsul = startConsul()

	stopConsul()
	harness.Eventually(t, func() error { return wantFaults() })
	if a.DNSAddr() != dnsAddr || fmt.Sprint(a.HTTPAddr()) != httpAddr {
		t.Fatalf("the agent listens on %q and %v", a.DNSAddr(), a.HTTPAddr())
	}
	if self := clustertest.AskConsul(t, a, "GET /v1/agent/self", ""); !strings.Contains(self, "udp://"+dnsAddr) {
		t.Errorf("Consul's API lacks the DNS address: %s", self)
	}
}
