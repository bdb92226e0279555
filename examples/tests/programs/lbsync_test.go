//go:build long && unix

package programs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"syscall"
	"testing"

	"github.com/gossip/gossip/examples/tests/internal/harnesstest"
)

// TestExamples runs the examples without root. Each checks its own steps.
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
			dir := publicCopyOfPrograms(t)
			program := filepath.Join(dir, name)
			if out, err := exec.CommandContext(ctx, "go", "build", "-o", program, "./"+name).CombinedOutput(); err != nil {
				t.Fatalf("build the example: %v\n%s", err, out)
			}
			run := exec.CommandContext(ctx, program, "-bin", dir)
			run.Dir = dir
			if os.Getuid() == 0 {
				const nobody = 65534
				run.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
				run.Env = []string{"PATH=/usr/bin:/bin"}
			}
			out, err := run.CombinedOutput()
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

// publicCopyOfPrograms returns a folder with the built programs, which each user can read.
func publicCopyOfPrograms(t *testing.T) string {
	t.Helper()
	dir := must(os.MkdirTemp("", "gossip-example-"))(t)
	t.Cleanup(func() { os.RemoveAll(dir) })
	const script = `chmod 755 "$2"; cp "$1/gossip" "$1/gossip-lbsync" "$2"`
	must(exec.CommandContext(t.Context(), "sh", "-euc", script, "sh", harnesstest.Bin(), dir).Output())(t)
	return dir
}
