package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// deadLog returns a pipe that is full, or whose reader has gone.
func deadLog(t *testing.T, full bool) *os.File {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = r.Close(), w.Close() })
	if !full {
		_ = r.Close()
		return w
	}
	if err := w.SetWriteDeadline(time.Now().Add(200 * time.Millisecond)); err != nil {
		t.Skip(err)
	}
	if _, err := w.Write(make([]byte, 4<<20)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the pipe is not full: %v", err)
	}
	return w
}

// TestLogCannotBeWritten: the daemon updates its targets, answers and exits without its log.
func TestLogCannotBeWritten(t *testing.T) {
	t.Parallel()
	for name, full := range map[string]bool{"reader does nothing": true, "reader is gone": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			cluster := startSerf(t, "lb", "a role=web port=80")
			lbtest.Write(t, dir, "t", "{{range ready .Services.web}}{{.Name}}{{end}}")
			path := lbtest.Write(t, dir, "lbsync.hcl", fmt.Sprintf(`
state_dir = "state"
source "gossip" {
  address = %q
  settle  = "0s"
}
service "web" {
  endpoint { allow_loopback = true }
}
target "template" "list" {
  services = ["web"]
  file {
    template = "t"
    dest     = "list"
  }
}
`, cluster.rpc))
			log := deadLog(t, full)
			start := func() *exec.Cmd {
				cmd := exec.CommandContext(t.Context(), os.Args[0], "run", "-config", path)
				cmd.Env, cmd.Stderr = append(os.Environ(), asProgram+"=1"), log
				if err := cmd.Start(); err != nil {
					t.Fatal(err)
				}
				return cmd
			}
			exits := func(cmd *exec.Cmd, want int) {
				t.Helper()
				defer time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() }).Stop()
				if err := cmd.Wait(); cmd.ProcessState.ExitCode() != want {
					t.Errorf("it ended with %v, want exit code %d", err, want)
				}
			}
			running := start()
			lbtest.Eventually(t, func() error {
				if data, err := os.ReadFile(filepath.Join(dir, "list")); string(data) != "a\n" {
					return errors.Join(fmt.Errorf("the file is %q", data), err)
				}
				return nil
			})
			if r := command(t.Context(), "status", "-config", path); r.code != exitOK {
				t.Errorf("status: %+v", r)
			}
			exits(start(), exitLocked)
			if err := running.Process.Signal(syscall.SIGTERM); err != nil {
				t.Fatal(err)
			}
			exits(running, exitOK)
		})
	}
}
