package subprocess

import (
	"os/exec"
	"runtime"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	defaultSlack = uintptr(50 * time.Microsecond) // that of Linux
	relaxedSlack = uintptr(time.Millisecond)      // the precision that Go's timers have anyway
)

var relaxed atomic.Bool

// RelaxTimers lets the kernel delay the timers of this process by up to a millisecond. Commands
// from Start do not inherit that. It has no effect on other systems than Linux, in programs built
// with cgo, or if the process already has its own timer slack.
//
// Go waits for timers in whole milliseconds, and its monitor thread polls every 20 µs while one is
// overdue. That took a quarter of the processor time of an idle agent.
func RelaxTimers() {
	if slack, _, _ := syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_GET_TIMERSLACK, 0, 0); slack == defaultSlack {
		_, _, errno := syscall.AllThreadsSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, relaxedSlack, 0)
		relaxed.Store(errno == 0)
	}
}

// start starts a command with the timer slack from before RelaxTimers.
func start(cmd *exec.Cmd) error {
	if relaxed.Load() {
		runtime.LockOSThread() // a process inherits the slack of the thread that starts it
		defer runtime.UnlockOSThread()
		setThreadSlack(defaultSlack)
		defer setThreadSlack(relaxedSlack)
	}
	return cmd.Start()
}

func setThreadSlack(slack uintptr) {
	_, _, _ = syscall.RawSyscall(syscall.SYS_PRCTL, syscall.PR_SET_TIMERSLACK, slack, 0)
}
