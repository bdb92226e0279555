package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"github.com/gossip/gossip/agent/internal/system/proctree"
)

// runAttached runs a command that must not outlive this process, because the drain does not. When
// ctx ends, it also stops the programs that the command has started, and returns those that survive.
func runAttached(ctx context.Context, cmd *exec.Cmd) (survivors []int, err error) {
	// In a group of its own, the command could not ask for a password on the terminal.
	tty, err := os.Open("/dev/tty")
	group := err != nil
	if !group {
		_ = tty.Close()
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: group}
	watchdog, err := startWatchdog()
	if err == nil {
		defer watchdog.dismiss()
	} else { // there is no shell
		runtime.LockOSThread() // the kernel sends Pdeathsig when the thread ends
		defer runtime.UnlockOSThread()
		cmd.SysProcAttr.Pdeathsig = syscall.SIGTERM
	}
	cmd.Cancel = func() error {
		if !group {
			return cmd.Process.Signal(syscall.SIGTERM) // SIGKILL follows after WaitDelay
		}
		tree := proctree.New(ctx, cmd.Process.Pid)
		tree.Stop(cmd.WaitDelay)
		dying, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		tree.Await(dying)
		survivors = tree.Survivors()
		return nil
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	if target := cmd.Process.Pid; watchdog != nil {
		if group {
			target = -target
		}
		fmt.Fprintln(watchdog.orders, target)
	}
	err = cmd.Wait()
	return survivors, err
}

// A watchdog is a shell that sends SIGTERM to a process when this one is killed. The kernel does that
// only for programs without the set-user-ID bit, so not for sudo.
type watchdog struct {
	cmd    *exec.Cmd
	orders *os.File // a line with the target; a second line dismisses it
}

func startWatchdog() (*watchdog, error) {
	input, orders, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer func() { _ = input.Close() }()
	cmd := exec.Command("/bin/sh", "-c", `read target && [ "$target" ] && ! read dismissed && kill -s TERM -- "$target"`)
	cmd.Stdin = input
	proctree.Detach(cmd) // it must survive signals to this program's group
	if err := cmd.Start(); err != nil {
		_ = orders.Close()
		return nil, err
	}
	return &watchdog{cmd, orders}, nil
}

func (w *watchdog) dismiss() {
	fmt.Fprintln(w.orders)
	_ = w.orders.Close()
	_ = w.cmd.Wait()
}
