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
	active  int   // the thread in such a system call, or 0
	waiting []int // threads before one
}

// trace runs a command, and records the images of its steps.
func trace(cmd *exec.Cmd, d *disk) (traced bool, err error) {
	runtime.LockOSThread() // only the thread that has started a process can trace it
	defer runtime.UnlockOSThread()
	defer d.close()
	cmd.SysProcAttr = &syscall.SysProcAttr{Ptrace: true, Setpgid: true}
	if err := cmd.Start(); err != nil {
		return !errors.Is(err, os.ErrPermission), err
	}
	defer func() { _ = cmd.Process.Release() }()
	pid := cmd.Process.Pid
	t := tracer{disk: d}
	var failed error
	for first := true; ; first = false {
		var status unix.WaitStatus
		thread, err := unix.Wait4(-pid, &status, unix.WALL, nil)
		for errors.Is(err, unix.EINTR) {
			thread, err = unix.Wait4(-pid, &status, unix.WALL, nil)
		}
		switch {
		case err != nil:
			return true, err
		case thread == pid && !status.Stopped():
			if failed == nil && status.ExitStatus() != 0 {
				failed = fmt.Errorf("the work has failed with status %#x", status)
			}
			return true, errors.Join(failed, d.crash("end"))
		case first:
			err = unix.PtraceSetOptions(pid, unix.PTRACE_O_TRACESYSGOOD|unix.PTRACE_O_TRACECLONE|unix.PTRACE_O_EXITKILL)
		}
		if err == nil {
			err = t.handle(thread, status)
		}
		if err != nil && failed == nil {
			failed = errors.Join(err, cmd.Process.Kill())
		}
	}
}

// handle continues a thread that has stopped.
func (t *tracer) handle(thread int, status unix.WaitStatus) error {
	if thread == t.active {
		t.active = 0
	}
	switch signal := status.StopSignal(); {
	case !status.Stopped():
	case signal == unix.SIGTRAP|0x80:
		if s, err := t.stepOf(thread); err != nil {
			return err
		} else if s.name != "" {
			t.waiting = append(t.waiting, thread)
		} else {
			resume(thread, 0)
		}
	case signal == unix.SIGTRAP, signal == unix.SIGSTOP: // a new thread
		resume(thread, 0)
	default:
		resume(thread, signal)
	}
	for t.active == 0 && len(t.waiting) > 0 {
		if err := t.begin(t.waiting[0]); err != nil {
			return err
		}
		t.waiting = t.waiting[1:]
	}
	return nil
}

// resume fails only for a thread that has ended meanwhile.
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
	if err := t.disk.crash(s.name); err != nil || s.synced == "" {
		return err
	}
	return t.disk.sync(s.synced)
}

// step is a system call that can change an image. Other calls have no name.
type step struct{ name, synced string }

const confirmStep = "return"

// syscallInfo is struct ptrace_syscall_info of Linux 5.3.
type syscallInfo struct {
	op     uint8
	_      [23]byte
	number uint64
	args   [6]uint64
}

// stepOf returns the step before which a thread has stopped.
func (t *tracer) stepOf(thread int) (step, error) {
	var call syscallInfo
	_, _, errno := unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_GET_SYSCALL_INFO, uintptr(thread), unsafe.Sizeof(call), uintptr(unsafe.Pointer(&call)), 0, 0)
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
		switch path, _ := os.Readlink(file); {
		case call.args[0] == confirmFD:
			s.name = confirmStep
		case !strings.HasPrefix(path+"/", t.disk.root+"/"):
		case call.number == unix.SYS_FSYNC, call.number == unix.SYS_FDATASYNC:
			s = step{"sync", file}
		default:
			s.name = "write"
		}
	}
	return s, nil
}
