package main

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// defaultDeny works like the defaults of ufw. UDP gossip passes it, because packets of members look
// like answers to the packets of the host.
const defaultDeny = `table inet firewall {
	chain input {
		type filter hook input priority 0; policy drop;
		iif lo accept
		ct state established,related accept
		ip protocol icmp accept
	}
}`

// TestClosedPort: n3 joins from behind a firewall.
func TestClosedPort(t *testing.T) {
	t.Parallel()
	names, _ := hosts(t, 3)
	if out, err := exec.Command("ip", "netns", "exec", names[2], "nft", defaultDeny).CombinedOutput(); err != nil {
		t.Skipf("this system has no nftables: %v: %s", err, out)
	}
	for i, ns := range names {
		harness.Run(t, programIn(t.TempDir(), os.Environ(), "ip", "netns", "exec", ns,
			"gossip", "agent", "-node", fmt.Sprint("n", i+1), "-bind", fmt.Sprintf("10.78.0.%d", i+1), "-profile", "lan"))
	}

	// await repeats a command, because the test of a port has no result while the machine is busy.
	await := func(host int, command string, code int, want string) (r ran) {
		t.Helper()
		args := append([]string{"netns", "exec", names[host-1], "gossip"}, strings.Fields(command)...)
		err := harness.Until(want, func() bool {
			r = runProgram(t, "ip", args...)
			return r.code == code && strings.Contains(r.stdout+r.stderr, want)
		})
		if err != nil {
			t.Fatalf("n%d: %s: %v; got %+v", host, command, err, r)
		}
		return r
	}

	if r := await(2, "join 10.78.0.1", 0, "Successfully joined"); r.stderr != "" {
		t.Errorf("a host without a firewall gets a warning: %s", r.stderr)
	}
	joined := await(3, "join 10.78.0.1", 0, "allow port 7946, TCP and UDP, in the firewall of n3")
	if joined.stdout != "Successfully joined cluster by contacting 1 nodes.\n" {
		t.Errorf("the warning changes stdout: %s", joined.stdout)
	}
	await(3, "status", 0, "the TCP port of n3 is closed")

	await(3, "kv put large "+strings.Repeat("x", 4096), 1, "saved only here")
	if r := await(1, "status", 1, "the TCP port of n3 is closed"); strings.Contains(r.stdout, "kv_limit") {
		t.Errorf("the status blames the limit:\n%s", r.stdout)
	}
}
