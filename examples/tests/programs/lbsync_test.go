//go:build long && unix

package programs_test

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/gossip/gossip/examples/tests/internal/harnesstest"
)

// TestExamples runs the examples, each of which checks its own steps.
func TestExamples(t *testing.T) {
	t.Parallel()
	for name, example := range map[string]struct {
		programs []string
		shows    []string
	}{
		"haproxy":       {[]string{"haproxy"}, []string{`web-3 DOWN`, `All were answered`, ` 0 failed, 0 reloads\.`}},
		"twemproxy":     {[]string{"nutcracker", "memcached", "redis-server"}, []string{`Restarts: 0`, `on cache-1`}},
		"configuration": {[]string{"haproxy"}, []string{`get changes when they return: web-3`, `v3 on all hosts`, `3 of 3 members have the same entries`, `verify: failed \(.*unexpected character`}},
		"prometheus":    {[]string{"prometheus", "promtool"}, []string{`GossipAgentDown fires for web-2`, `GossipServiceDown fires for web`}},
		"sites":         {[]string{"dig"}, []string{`us +up +0s +1 `, `db.service.us.gossip\nSERVFAIL`, `(?s)web is in us.*web.query.gossip\n192.0.2.10`, `us +stale `}},
		"nginx":         {[]string{"nginx"}, []string{`reports the error`, ` 0 failed, `}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, program := range example.programs {
				need(t, program)
			}
			ctx := within(t)
			program := filepath.Join(t.TempDir(), name)
			if out, err := exec.CommandContext(ctx, "go", "build", "-o", program, "./"+name).CombinedOutput(); err != nil {
				t.Fatalf("build the example: %v\n%s", err, out)
			}
			out, err := exec.CommandContext(ctx, program, "-bin", harnesstest.Bin()).CombinedOutput()
			if err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			for _, want := range example.shows {
				if !regexp.MustCompile(want).Match(out) {
					t.Errorf("the example does not show %q:\n%s", want, out)
				}
			}
		})
	}
}
