package subprocess

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"strings"
	"time"
)

// Shell returns the arguments that run a command in the shell of the system.
func Shell(command string) []string {
	if runtime.GOOS == "windows" {
		return []string{"cmd", "/C", command}
	}
	return []string{"/bin/sh", "-c", command}
}

const (
	// captureGrace is how long programs that a command leaves behind may keep its output open.
	captureGrace = time.Second
	// captureErrors is how many bytes of standard error are kept.
	captureErrors = 512
)

// Capture runs argv in a process group of its own, and returns its standard output. If the command
// prints more than limit bytes, or ctx ends, it is stopped like a command of Start. The error of a
// failed command has the last line of its standard error.
func Capture(ctx context.Context, argv []string, limit int) ([]byte, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	stdout := &head{limit: limit, exceeded: cancel}
	stderr := &tail{keep: captureErrors}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stdout = stdout
	cmd.Stderr = stderr
	cmd.WaitDelay = captureGrace
	cmd.Env = withoutSupervisor(cmd.Environ())

	g, err := startGroup(ctx, cmd)
	if err != nil {
		return nil, err
	}
	err = cmd.Wait()
	g.stopRest()

	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		// ErrWaitDelay means that the command has succeeded, but left a program with its output open.
		return stdout.buf, nil
	}

	end, _ := stderr.take()
	message := strings.TrimSpace(string(end))
	if message == "" {
		return nil, err
	}
	lastLine := message[strings.LastIndexByte(message, '\n')+1:]
	return nil, fmt.Errorf("%w: %q", err, lastLine)
}

// head keeps what is written to it, up to a limit.
type head struct {
	limit    int
	exceeded func(error)
	buf      []byte
}

func (h *head) Write(b []byte) (int, error) {
	if len(h.buf)+len(b) > h.limit {
		err := fmt.Errorf("printed more than %d bytes", h.limit)
		h.exceeded(err)
		return 0, err
	}
	h.buf = append(h.buf, b...)
	return len(b), nil
}
