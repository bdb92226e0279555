//go:build linux && (amd64 || arm64)

package crash

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// tracer lets only one thread at a time change the disk, so that each image is of one moment.
type tracer struct {
	disk    *disk
	active  int   // the thread that is in a system call which changes the disk, or 0
	waiting []int // the threads that are stopped before such a call
}

// syscallStop is the signal with which a thread stops at the entry or exit of a system call, under
// PTRACE_O_TRACESYSGOOD.
const syscallStop = unix.SIGTRAP | 0x80

// trace runs a command under ptrace. Before each step (a system call that changes the disk), and at
// the end, it records in d which files a crash would leave. traced is false if the system does not
// permit tracing.
func trace(cmd *exec.Cmd, d *disk) (traced bool, err error) {
	runtime.LockOSThread() // only the thread that has started a process can trace it
	defer runtime.UnlockOSThread()
	defer d.close()

	cmd.SysProcAttr = &syscall.SysProcAttr{Ptrace: true, Setpgid: true}
	if err := cmd.Start(); err != nil {
		return !errors.Is(err, os.ErrPermission), err
	}
	defer func() { _ = cmd.Process.Release() }()

	t := tracer{disk: d}
	return true, t.follow(cmd.Process)
}

// follow handles each stop of the threads of a newly started process, until the process has ended.
// If a stop cannot be handled, it kills the process, and still waits for its end.
func (t *tracer) follow(process *os.Process) error {
	var failure error
	optionsSet := false
	for {
		thread, status, err := waitForThread(process.Pid)
		if err != nil {
			return err
		}

		processEnded := thread == process.Pid && !status.Stopped()
		if processEnded {
			if failure == nil && status.ExitStatus() != 0 {
				failure = fmt.Errorf("the work has failed with status %#x", status)
			}
			return errors.Join(failure, t.disk.recordCrash("end"))
		}

		// Options can be set only while the process is stopped, which first happens after its exec.
		if !optionsSet {
			const options = unix.PTRACE_O_TRACESYSGOOD | unix.PTRACE_O_TRACECLONE | unix.PTRACE_O_EXITKILL
			err = unix.PtraceSetOptions(process.Pid, options)
			optionsSet = true
		}
		if err == nil {
			err = t.handle(thread, status)
		}
		if err != nil && failure == nil {
			failure = errors.Join(err, process.Kill())
		}
	}
}

// waitForThread waits until any thread in the process group of pid stops or ends.
func waitForThread(pid int) (thread int, status unix.WaitStatus, err error) {
	for {
		thread, err = unix.Wait4(-pid, &status, unix.WALL, nil)
		if !errors.Is(err, unix.EINTR) {
			return thread, status, err
		}
	}
}

// handle reacts to a thread that has stopped or ended. Steps (system calls that change the disk)
// run one at a time, so a thread that is about to take a step is queued. Any other thread continues
// at once.
func (t *tracer) handle(thread int, status unix.WaitStatus) error {
	if thread == t.active {
		t.active = 0 // its step is over
	}

	signal := status.StopSignal()
	switch {
	case !status.Stopped():
		// The thread has ended, so there is nothing to resume.
	case signal == syscallStop:
		s, err := t.stepOf(thread)
		if err != nil {
			return err
		}
		if s.name != "" {
			t.waiting = append(t.waiting, thread)
		} else {
			resume(thread, 0)
		}
	case signal == unix.SIGTRAP, signal == unix.SIGSTOP: // a new thread
		resume(thread, 0)
	default: // a signal for the program itself
		resume(thread, signal)
	}

	// If no step is in progress, let the next thread take its step. begin sets t.active.
	for t.active == 0 && len(t.waiting) > 0 {
		if err := t.begin(t.waiting[0]); err != nil {
			return err
		}
		t.waiting = t.waiting[1:]
	}
	return nil
}

// resume lets a thread run until its next stop, and delivers signal unless it is 0. The call fails
// only for a thread that has ended meanwhile, so the error is ignored.
func resume(thread int, signal unix.Signal) { _ = unix.PtraceSyscall(thread, int(signal)) }

// begin records the images before the step of a thread, and lets it run.
func (t *tracer) begin(thread int) error {
	defer resume(thread, 0)
	s, err := t.stepOf(thread)
	if err != nil || s.name == "" {
		return err
	}

	t.active = thread
	if s.name == confirmStep {
		t.disk.confirmed++
	}
	if err := t.disk.recordCrash(s.name); err != nil || s.synced == "" {
		return err
	}
	return t.disk.sync(s.synced)
}

// step is a system call that can change an image.
type step struct {
	name   string // empty for a call that is not a step
	synced string // for a sync, the path of the file or folder
}

// confirmStep names a write to confirmFD, by which the program reports a change as saved.
const confirmStep = "return"

// syscallInfo is struct ptrace_syscall_info of Linux 5.3.
type syscallInfo struct {
	op     uint8
	_      [23]byte
	number uint64
	args   [6]uint64
}

// stepOf describes the system call at which a thread has stopped. The call is a step if it can
// change the recorded folder, or if the program confirms a save with it. The result has no name for
// other calls, if the thread is leaving the call, or if the thread has ended (ESRCH).
func (t *tracer) stepOf(thread int) (step, error) {
	var call syscallInfo
	_, _, errno := unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_GET_SYSCALL_INFO,
		uintptr(thread), unsafe.Sizeof(call), uintptr(unsafe.Pointer(&call)), 0, 0)
	if errno != 0 && errno != unix.ESRCH {
		return step{}, fmt.Errorf("cannot read a system call: %w", errno)
	}
	if call.op != unix.PTRACE_SYSCALL_INFO_ENTRY {
		return step{}, nil
	}

	var s step
	switch call.number {
	case unix.SYS_OPENAT:
		if call.args[2]&(unix.O_CREAT|unix.O_TRUNC) != 0 {
			s.name = "create"
		}
	case unix.SYS_RENAMEAT, unix.SYS_RENAMEAT2, unix.SYS_LINKAT:
		s.name = "rename"
	case unix.SYS_UNLINKAT:
		s.name = "remove"
	case unix.SYS_MKDIRAT:
		s.name = "mkdir"
	case unix.SYS_WRITE, unix.SYS_PWRITE64, unix.SYS_WRITEV, unix.SYS_FTRUNCATE, unix.SYS_FSYNC, unix.SYS_FDATASYNC:
		file := fmt.Sprintf("/proc/%d/fd/%d", thread, call.args[0])
		path, _ := os.Readlink(file)
		switch {
		case call.args[0] == confirmFD:
			s.name = confirmStep
		case !strings.HasPrefix(path+"/", t.disk.root+"/"):
			// The file is outside the recorded folder.
		case call.number == unix.SYS_FSYNC, call.number == unix.SYS_FDATASYNC:
			s = step{name: "sync", synced: file}
		default:
			s.name = "write"
		}
	}
	return s, nil
}
