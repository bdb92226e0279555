//go:build unix

package main

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// TestMetrics: a statsd server receives the metrics of an agent under Serf's names. SIGUSR1 does
// not end the agent.
func TestMetrics(t *testing.T) {
	t.Parallel()
	host, err := os.Hostname()
	if err != nil {
		t.Skip("this host has no name:", err)
	}
	statsd, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer statsd.Close()
	dir, rpc, dns := t.TempDir(), loopback.Addr(t), loopback.Addr(t)
	settings := `{"statsd_addr": "` + statsd.LocalAddr().String() + `", "event_handlers": ["user=true"]}`
	if err := os.WriteFile(filepath.Join(dir, "c.json"), []byte(settings), 0o600); err != nil {
		t.Fatal(err)
	}
	r := harness.Run(t, programIn(dir, os.Environ(), "gossip", "agent", "-config-file", "c.json", "-node", "a",
		"-bind", "127.0.0.1:0", "-rpc-addr", rpc, "-dns-addr", dns, "-snapshot", "snapshot"))
	if err := r.AwaitOutput("Log data will now stream in"); err != nil {
		t.Fatal(err)
	}
	if got := runProgram(t, "gossip", "event", "-rpc-addr", rpc, "deploy"); got.code != 0 {
		t.Fatalf("gossip event: %+v", got)
	}
	if code := runProgram(t, "gossip", "resolve", "-dns-addr", dns, "a.node").code; code != 0 {
		t.Errorf("gossip resolve: code %d", code)
	}
	if err := r.Signal(syscall.SIGUSR1); err != nil {
		t.Fatal(err)
	}
	missing := []string{
		"serf-agent.serf.member.join:1.000000|c", "serf-agent.serf.events:1.000000|c", "serf-agent.serf.events.deploy:1.000000|c",
		"serf-agent.agent.ipc.accept:", "serf-agent.agent.ipc.command:", "serf-agent.agent.invoke.true:",
		"serf-agent.serf.snapshot.appendLine:", "serf-agent.memberlist.", "serf-agent." + host + ".runtime.num_goroutines:",
		"serf-agent.gossip.dns.queries_udp:1.000000|c", "serf-agent.gossip.dns.replies_noerror:1.000000|c", "serf-agent.gossip.dns.type_a:1.000000|c",
		"serf-agent.gossip.dns.changes:", "serf-agent." + host + ".gossip.dns.age:", "serf-agent." + host + ".gossip.dns.latency_p99:",
	}
	if err := statsd.SetReadDeadline(time.Now().Add(harness.Patience)); err != nil {
		t.Fatal(err)
	}
	var got strings.Builder
	for packet := make([]byte, 65536); len(missing) > 0; {
		n, _, err := statsd.ReadFrom(packet)
		if err != nil {
			t.Fatalf("%v; no %q among\n%s", err, missing, &got)
		}
		got.Write(packet[:n])
		for len(missing) > 0 && strings.Contains(got.String(), missing[0]) {
			missing = missing[1:]
		}
	}
	if code := runProgram(t, "gossip", "members", "-rpc-addr", rpc).code; code != 0 {
		t.Errorf("the agent does not answer after SIGUSR1: code %d", code)
	}
}
