package subprocess

import (
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
)

func TestCommandsKeepTheDefaultTimerSlack(t *testing.T) {
	t.Parallel()
	const file = "/proc/self/timerslack_ns"
	if _, err := os.Stat(file); err != nil {
		t.Skip(err)
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if RelaxTimers(); !relaxed.Load() { // the race detector needs cgo
		setThreadSlack(relaxedSlack)
		relaxed.Store(true)
	}
	var out strings.Builder
	cmd := exec.Command("cat", file)
	cmd.Stdout = &out
	if err := start(cmd); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Wait(); err != nil || out.String() != "50000\n" {
		t.Errorf("the command has the slack %q, %v", &out, err)
	}
	if slack, _, _ := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_GET_TIMERSLACK, 0, 0); slack != relaxedSlack {
		t.Errorf("this thread has the slack %d", slack)
	}
}
