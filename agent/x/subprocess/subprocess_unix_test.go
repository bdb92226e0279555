//go:build unix

package subprocess_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/simulation/harness"
	"github.com/gossip/gossip/agent/x/subprocess"
)

func start(ctx context.Context, t *testing.T, script string, input []byte) *subprocess.Process {
	t.Helper()
	p, err := subprocess.Start(ctx, []string{"/bin/sh", "-c", script}, os.Environ(), input, 100)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func exists(path string) func() bool {
	return func() bool { _, err := os.Stat(path); return err == nil }
}

// TestBackgroundProgram: a program that a script leaves in the background can print as much as it likes.
func TestBackgroundProgram(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	free, done := filepath.Join(dir, "free"), filepath.Join(dir, "done")
	// More than a pipe holds, so that it would also block if nothing read it.
	p := start(t.Context(), t, `echo started
		(until test -e `+free+`; do sleep 0.01; done; head -c 200000 /dev/zero && touch `+done+`) &`, nil)
	if err := p.Wait(); err != nil {
		t.Fatal(err)
	}
	over, cancel := context.WithCancel(t.Context())
	cancel()
	p.Output(over) // does not wait
	if err := os.WriteFile(free, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	p.Follow(t.Context())
	if !exists(done)() {
		t.Error("the program could not print everything")
	}
}

func TestFollowEnds(t *testing.T) {
	t.Parallel()
	pid := filepath.Join(t.TempDir(), "pid")
	// The child keeps input and output open, and reads nothing.
	p := start(t.Context(), t, "exec 3<&0; sleep 1000 <&3 & echo $! > "+pid, bytes.Repeat([]byte("x"), 1<<20))
	if err := p.Wait(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	p.Follow(ctx)
	if err := exec.Command("sh", "-c", "kill $(cat "+pid+")").Run(); err != nil {
		t.Error("the child was ended:", err)
	}
}

func TestKilledWithChildren(t *testing.T) {
	t.Parallel()
	ready := filepath.Join(t.TempDir(), "ready")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	p := start(ctx, t, "echo output; sleep 1000 & touch "+ready+"; sleep 1000", nil)
	harness.Eventually(t, harness.That("the script runs", exists(ready)))
	cancel()
	err := p.Wait()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != -1 {
		t.Errorf("Wait = %v", err)
	}
	// The output ends only if the child in the background was killed, too.
	limit, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	if out, total := p.Output(limit); string(out) != "output\n" || total != 7 || limit.Err() != nil {
		t.Errorf("got %q, %d bytes, %v", out, total, limit.Err())
	}
	p.Follow(t.Context())
}

func TestNoSuchProgram(t *testing.T) {
	t.Parallel()
	if _, err := subprocess.Start(t.Context(), []string{"no-such-program-here"}, nil, nil, 0); !errors.Is(err, exec.ErrNotFound) {
		t.Errorf("got %v", err)
	}
}

// TestGrace: all processes get SIGTERM and time to end. Those that ignore it are killed.
func TestGrace(t *testing.T) {
	t.Parallel()
	ready := filepath.Join(t.TempDir(), "ready")
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	p := start(ctx, t, `trap 'exit 0' TERM
		(trap 'echo TERM' TERM; touch `+ready+`; while :; do sleep 0.01; done) & wait`, nil)
	harness.Eventually(t, harness.That("the script runs", exists(ready)))
	cancel()
	if err := p.Wait(); !errors.Is(err, context.Canceled) {
		t.Errorf("Wait = %v", err)
	}
	limit, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()
	if out, _ := p.Output(limit); !bytes.Contains(out, []byte("TERM\n")) || limit.Err() != nil {
		t.Errorf("got %q, %v", out, limit.Err())
	}
	p.Follow(t.Context())
}
