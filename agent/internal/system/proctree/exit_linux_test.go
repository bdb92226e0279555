package proctree

import (
	"context"
	"errors"
	"os/exec"
	"strings"
	"testing"
)

func startSleeper(t *testing.T) (cmd *exec.Cmd, identity string) {
	t.Helper()
	cmd = exec.Command("sleep", "60")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	identity, err := Identify(cmd.Process.Pid)
	if err != nil {
		t.Fatal(err)
	}
	return cmd, identity
}

func TestOnlyTheWholeIdentityCounts(t *testing.T) {
	t.Parallel()
	_, identity := startSleeper(t)
	if err := Confirm(identity); err != nil {
		t.Fatal(err)
	}
	part := strings.Split(identity, ":")
	for name, other := range map[string]string{
		"empty":          "",
		"no identity":    "-1",
		"only a PID":     part[0],
		"a reused PID":   part[0] + ":1:" + part[2],
		"after a reboot": part[0] + ":" + part[1] + ":other",
	} {
		if _, err := Open(other); !errors.Is(err, ErrEnded) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestWaitForAnExit(t *testing.T) {
	t.Parallel()
	for _, withPidfd := range []bool{true, false} {
		cmd, identity := startSleeper(t)
		wait := func(ctx context.Context, end func()) bool {
			h, err := Open(identity)
			if err != nil {
				t.Fatal(err)
			}
			if !withPidfd {
				h.release()
				h.pidfd = nil
			}
			ended := make(chan bool)
			go func() { ended <- h.Wait(ctx) }()
			end()
			return <-ended
		}

		if wait(context.WithCancel(t.Context())) {
			t.Errorf("pidfd %t: a running process has ended", withPidfd)
		}
		// Its parent does not collect it, as when Docker hangs.
		if !wait(t.Context(), func() { _ = cmd.Process.Kill() }) || !errors.Is(Confirm(identity), ErrEnded) {
			t.Errorf("pidfd %t: a killed process runs", withPidfd)
		}
	}
}
