package main

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// Serf closes the connection on unknown commands, and ignores the datacenter of a request.
func TestSitesWithSerf(t *testing.T) {
	t.Parallel()
	harness.Program(t, "serf")
	rpc, _ := startAgent(t, "serf", "alpha", "-tag", "role=web")
	if got := runProgram(t, "gossip", "why", "-rpc-addr", rpc, "-service", "web"); got.code != 0 || !strings.Contains(got.stdout, "1 of 1 instances") {
		t.Errorf("why: %+v", got)
	}
	for _, line := range []string{"service ls -datacenter us", "sites", "sites rm us", "sites accept us", "failover list", "failover check", "failover set web -to us", "failover delete web"} {
		got := runProgram(t, "gossip", append(strings.Fields(line), "-rpc-addr", rpc)...)
		if got.code != 1 || got.stdout != "" || strings.Count(got.stderr, "it runs Serf") != 1 {
			t.Errorf("%s: %+v", line, got)
		}
	}
}
