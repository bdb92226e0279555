package main

import (
	"context"
	"os"
	"os/exec"
	"runtime"
	"syscall"
)

// runAttached runs a command that must not outlive this process, because the drain does not. When
// ctx ends, it also stops the programs that the command has started.
func runAttached(ctx context.Context, cmd *exec.Cmd) error {
	runtime.LockOSThread() // the kernel sends Pdeathsig when the thread ends
	defer runtime.UnlockOSThread()
	// In a group of its own, the command could not ask for a password on the terminal.
	tty, err := os.Open("/dev/tty")
	group := err != nil
	if !group {
		_ = tty.Close()
	}
	signal := func(s syscall.Signal) error {
		if group {
			return syscall.Kill(-cmd.Process.Pid, s)
		}
		return cmd.Process.Signal(s)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: group, Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return signal(syscall.SIGTERM) }
	err = cmd.Run()
	if ctx.Err() != nil && cmd.Process != nil {
		_ = signal(syscall.SIGKILL)
	}
	return err
}
