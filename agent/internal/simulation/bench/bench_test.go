//go:build linux

package bench

import (
	"errors"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/gossip/gossip/agent/internal/simulation/netns"
)

func TestTable(t *testing.T) {
	t.Parallel()
	var r table
	r.put(serf, "event", "ms", relative(0.1, serf), 10, 30)
	r.add("event", "ms", relative(0.1, serf), 3, 1, 2)
	r.add("lost", "", atMost(0), 1)
	r.add("write", "ms", relative(1, "etcd"), 1234.4)
	r.add("bytes", "B", noTarget, 0.12345)
	r.note("Once.")
	r.note("Once.")
	want := `|  | gossip | Serf | target |
| --- | --- | --- | --- |
| event | 2 ms (1–3) | 20 ms (10–30) | ≤ 0.1 × Serf: met (0.1) |
| lost | 1 | – | 0: **missed** |
| write | 1234 ms | – | ≤ 1 × etcd: **not measured** |
| bytes | 0.123 B | – |  |

Once.
`
	if got := r.String(); got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

// TestLossyNetwork: every event reaches every member although each tenth packet is lost. Programs
// and packets are real. The tests of package gossip do the same with more agents in virtual time.
func TestLossyNetwork(t *testing.T) {
	t.Parallel()
	if net, err := netns.New(2); errors.Is(err, netns.ErrNotAllowed) {
		t.Skip(err)
	} else if err != nil {
		t.Fatal(err)
	} else {
		net.Close()
	}
	program := filepath.Join(t.TempDir(), "gossip")
	if out, err := exec.Command("go", "build", "-o", program, "../../../cmd/gossip").CombinedOutput(); err != nil { //nolint:gosec // a constant command
		t.Fatalf("%v: %s", err, out)
	}
	b := &bench{ctx: t.Context(), set: settings{gossip: program}}
	c, err := b.start(b.gossip(agentKind{hosts: true}), 8)
	if err != nil {
		t.Fatal(err)
	}
	defer c.stop()
	c.net.Lose(0.1)
	if _, late, err := c.fire(10, 0, limit); err != nil || late > 0 {
		t.Errorf("%d events did not reach all agents: %v", late, err)
	}
}
