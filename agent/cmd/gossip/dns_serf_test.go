package main

import (
	"os"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// TestDNSFromSerf serves the zone of a stock Serf agent.
func TestDNSFromSerf(t *testing.T) {
	harness.Program(t, "serf")
	t.Parallel()
	rpc, bind := startAgent(t, "serf", "alpha", "-tag", "role=web", "-tag", "port=80")
	startAgent(t, "gossip", "beta", "-tag", "role=web", "-tag", "port=81", "-join", bind)

	r := harness.Run(t, programIn(t.TempDir(), os.Environ(), "gossip", "dns", "serve", "-rpc-addr", rpc, "-dns-addr", "127.0.0.1:0"))
	var addr []string
	err := harness.Until("the address", func() bool { addr = servingAddr.FindStringSubmatch(r.Output()); return addr != nil })
	if err != nil {
		t.Fatal(err, r.Output())
	}
	err = harness.Until("both members in the answer", func() bool {
		out := runProgram(t, "gossip", "resolve", "-dns-addr", addr[1], "-short", "web.service", "SRV").stdout
		return strings.Contains(out, "80 alpha.node.gossip.") && strings.Contains(out, "81 beta.node.gossip.")
	})
	if err != nil {
		t.Fatal(err, r.Output())
	}
}
