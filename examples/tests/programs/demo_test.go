//go:build unix

package programs_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/examples/tests/internal/harnesstest"
)

// demo is the demo as a process, with a temporary directory of its own.
type demo struct {
	*exec.Cmd
	tmp string
	out string // path of the file that has its output
}

func (d demo) output(t *testing.T) string {
	t.Helper()
	return string(must(os.ReadFile(d.out))(t))
}

// startDemo builds the demo and starts it with the programs under test.
func startDemo(ctx context.Context, t *testing.T, args ...string) demo {
	t.Helper()
	return startDemoUnder(ctx, t, nil, args...)
}

// startDemoUnder is like startDemo, with a command that runs the demo, such as unshare.
func startDemoUnder(ctx context.Context, t *testing.T, wrapper []string, args ...string) demo {
	t.Helper()
	// The path must be short, because the directory contains Unix sockets.
	tmp := must(os.MkdirTemp("", "demo-"))(t)
	t.Cleanup(func() { os.RemoveAll(tmp) })
	program := filepath.Join(t.TempDir(), "demo")
	if out, err := exec.CommandContext(ctx, "go", "build", "-o", program, "./demo").CombinedOutput(); err != nil {
		t.Fatalf("build the demo: %v\n%s", err, out)
	}
	log := must(os.Create(filepath.Join(t.TempDir(), "out")))(t)
	defer log.Close()
	line := slices.Concat(wrapper, []string{program, "-bin", harnesstest.Bin()}, args)
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Env = append(os.Environ(), "TMPDIR="+tmp)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return demo{cmd, tmp, log.Name()}
}

// gone checks that the demo left no files, and no processes that use its files.
func (d demo) gone(ctx context.Context, t *testing.T) {
	t.Helper()
	if left := must(os.ReadDir(d.tmp))(t); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
	eventually(ctx, t, func() error {
		commands, err := filepath.Glob("/proc/[0-9]*/cmdline")
		for _, path := range commands {
			// A process that has just ended cannot be read.
			if command, _ := os.ReadFile(path); bytes.Contains(command, []byte(d.tmp)) {
				err = fmt.Errorf("still running: %s", bytes.ReplaceAll(command, []byte{0}, []byte{' '}))
			}
		}
		return err
	})
}

func TestDemo(t *testing.T) {
	t.Parallel()
	checkWholeDemo(t, nil)
}

// checkWholeDemo runs all steps of the demo, checks what they show, and returns the output.
func checkWholeDemo(t *testing.T, wrapper []string) string {
	t.Helper()
	need(t, "dig")
	need(t, "haproxy")
	need(t, "terraform", "tofu")
	ctx := within(t)
	d := startDemoUnder(ctx, t, wrapper)
	err := d.Wait()
	out := d.output(t)
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, want := range []string{
		`west\.zone\.web\.service\.gossip\.\s.*web-2`, `server web-2 127\.`, `depends_on = \[gossip_join`,
		"2 of 2 members received it",
		`SRV\s.*web-1\.node\.gossip\.`, "hello from web-2", "web-2 handles deploy v41", "Resources: 2 added", "db-1 handles deploy v42",
		"Deployed: web runs v43 on 2 hosts", "web keeps v43: web-1 failed.*500", `HAProxy got [1-9]\d+ requests, and 0 failed`,
		`DNS returns web-1\n.*HAProxy sends requests to web-1\n`, "Service web: critical .*(connection refused|reset by peer|broken pipe|EOF|closed)", "HAProxy sends requests to web-1 and web-2",
		`web-2 .* failed`, "HAProxy sends all requests to web-1", "5 programs stopped",
	} {
		if !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("the demo does not show %q", want)
		}
	}
	if strings.Contains(out, "Warning") {
		t.Error("the demo prints a warning")
	}
	if strings.Contains(out, "skipped") {
		t.Error("the demo left something out")
	}
	d.gone(ctx, t)
	if t.Failed() {
		t.Log(out)
	}
	return out
}
