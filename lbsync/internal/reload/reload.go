// Package reload reloads a running process and verifies it. A signal or command does not report
// success; a new worker process does.
package reload

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/x/textfile"
)

// ErrNotRunning means that there is no process to reload. It loads the files when it starts.
var ErrNotRunning = errors.New("not running")

// ErrNotRead means that the load balancer does not use the file, so that a reload does not help.
var ErrNotRead = errors.New("it does not read the file")

// WaitError is why a reload has to wait.
type WaitError struct {
	Why   string
	Again time.Time // when to try again
}

func (w *WaitError) Error() string { return w.Why }

// errCannotListChildren means that this system cannot list the children of a process.
var errCannotListChildren = errors.New("cannot list child processes on this system")

// Pause waits between two checks of a load balancer that reloads. The error is that of ctx.
func Pause(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(20 * time.Millisecond):
		return nil
	}
}

// Signal sends HUP or USR2 to the process in pidFile and waits until it has a new worker, or ctx
// ends. If the signal would end the process, the ID belongs to another program, and the error is
// ErrNotRunning. On systems other than Linux, it only sends the signal.
func Signal(ctx context.Context, pidFile, signal string) error {
	return Verified(ctx, pidFile, func(ctx context.Context) error {
		pid, err := readPID(pidFile)
		if err == nil {
			err = checkHandlesSignal(pid, pidFile, signal)
		}
		if err != nil {
			return err
		}
		return kill(pid, signal)
	})
}

// Verified calls trigger and waits until the process in pidFile has a new worker, or ctx ends.
// On a system that cannot list child processes, it only calls trigger.
func Verified(ctx context.Context, pidFile string, trigger func(context.Context) error) error {
	pid, err := readPID(pidFile)
	if err != nil {
		return err
	}
	before, err := children(pid)
	if errors.Is(err, errCannotListChildren) {
		return trigger(ctx)
	}
	if err != nil {
		return err
	}

	if err := trigger(ctx); err != nil {
		return err
	}

	// A new worker counts only if there is one at two checks in a row.
	foundBefore := false
	for {
		now, err := children(pid)
		if err != nil {
			return err
		}
		found := false
		for child := range now {
			found = found || (!before[child] && isWorker(pid, child))
		}
		if found && foundBefore {
			return nil
		}
		foundBefore = found

		if err := Pause(ctx); err != nil {
			return fmt.Errorf("process %d started no new worker, "+
				"so that the new configuration is not loaded; see its log: %w", pid, err)
		}
	}
}

// isWorker reports whether a new child of master shows that the configuration is loaded. nginx, and
// HAProxy up to 3.0, load it and bind their addresses before they fork.
//
// From 3.1 on, HAProxy forks first, and a child that cannot bind an address tries that for seconds. In
// all versions, the child inherits blocked signals, and unblocks them only when it is ready. Children
// with another name come from the section "program".
func isWorker(master, child int) bool {
	if !IsHAProxy(master) {
		return true
	}
	return IsHAProxy(child) && unblocked(child, "USR2")
}

// checkHandlesSignal returns an error if the signal would end the process.
func checkHandlesSignal(pid int, pidFile, signal string) error {
	if signal == "" || handles(pid, signal) {
		return nil
	}
	return fmt.Errorf("%w: process %d in %s is another program, because %s would end it", ErrNotRunning, pid, pidFile, signal)
}

// readPID reads the ID of a running process from a PID file. The error wraps ErrNotRunning if the
// file is missing or empty, or the process has ended.
func readPID(path string) (int, error) {
	data, err := textfile.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, fmt.Errorf("%w: %s does not exist", ErrNotRunning, path)
	}
	if err != nil {
		return 0, err
	}

	text := strings.TrimSpace(string(data))
	if text == "" { // nginx -t leaves an empty file behind
		return 0, fmt.Errorf("%w: %s is empty", ErrNotRunning, path)
	}
	pid, err := strconv.Atoi(text)
	if err != nil || pid < 2 {
		return 0, fmt.Errorf("%s contains %q instead of a process ID", path, text)
	}
	if !alive(pid) {
		return 0, fmt.Errorf("%w: process %d in %s does not exist", ErrNotRunning, pid, path)
	}
	return pid, nil
}
