//go:build unix

package programs_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/gossip/gossip/examples/internal/harness"
)

// A rollout ends only when the templates have the value. If their check rejects it, the program keeps
// its old file and stays healthy, so only gossip-lbsync can report the failure.
func TestRolloutWaitsForTemplates(t *testing.T) {
	t.Parallel()
	ctx, s := within(t), stage(t)
	a := startAgent(ctx, t, s, harness.AgentConfig{Name: "proxy-1"})
	must(a.Must(ctx, "kv", "put", "app/mode", "good-1"))(t)
	must(s.Write("mode.tmpl", `{{entry "app/mode"}}`))(t)
	must(s.Write("lbsync.hcl", fmt.Sprintf(`
state_dir = "state"
source "gossip" {
  address = %q
  settle  = "0s"
}
target "template" "mode" {
  file {
    template = "mode.tmpl"
    dest     = "mode.txt"
    check    = ["grep", "-q", "good", "{candidate}"]
  }
  reload {
    command      = ["sh", "-c", %q]
    min_interval = "1s"
    burst        = 1
  }
}
`, a.RPC, "! grep RFAIL "+s.Path("mode.txt"))))(t)
	must(s.Start("gossip-lbsync", "gossip-lbsync", "run", "-config", "lbsync.hcl"))(t)
	eventually(ctx, t, func() error {
		if keys := must(a.Must(ctx, "kv", "ls", "_balancer/"))(t); !strings.Contains(keys, "proxy-1") {
			return fmt.Errorf("gossip-lbsync has not announced itself: %q", keys)
		}
		return nil
	})
	for _, step := range []struct {
		value, output, file string
		code                int
	}{
		{"good-2", "Promoted", "good-2\n", 0},
		{"bad", "a template has failed", "good-2\n", 1},
		{"good-RFAIL", "a template has failed", "good-2\n", 1},
		{"good-3", "Promoted", "good-3\n", 0}, // its reload is postponed
	} {
		r := must(a.Command(ctx, "rollout", "start", "app/mode", step.value, "-node", "proxy-1", "-no-drain", "-watch", "0s"))(t)
		file := string(must(os.ReadFile(s.Path("mode.txt")))(t))
		if r.Code != step.code || !strings.Contains(r.Stdout+r.Stderr, step.output) || file != step.file ||
			strings.Contains(r.Stdout, "return-failed") || strings.Contains(r.Stdout, "Warning:") {
			t.Errorf("%s: exit code %d, file %q\n%s%s", step.value, r.Code, file, r.Stdout, r.Stderr)
		}
	}
}
