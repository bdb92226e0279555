package handler

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/gossip/gossip/agent/x/errno"
	"github.com/gossip/gossip/agent/x/subprocess"
)

// This file runs a handler. script.go builds its variables and its standard input.

// ErrNotStarted is a problem of the agent, not a result of the script. No part of the script has
// run, so callers try again after StartRetry.
var ErrNotStarted = errors.New("the agent lacks the resources to start the script")

// StartRetry is the pause after ErrNotStarted.
const StartRetry = 500 * time.Millisecond

// startError adds ErrNotStarted to the error of a start that can succeed later.
func startError(err error) error {
	shortage := slices.ContainsFunc(errno.Shortages, func(target error) bool { return errors.Is(err, target) })
	if shortage || errors.Is(err, syscall.ETXTBSY) {
		return fmt.Errorf("%w: %w", ErrNotStarted, err)
	}
	return err
}

// Shell replaces the shell in simulations. nil is the real one.
type Shell func(command string, env []string, input []byte) error

// Script is a command that runs outside the queues of a Runner.
type Script struct {
	Command string
	Event   string // value of GOSSIP_EVENT
	Self    Self
	Env     []string // further variables
	Input   []byte
	Timeout time.Duration // after which it is stopped with its children; 0 means no limit
	Shell   Shell
}

// Run runs the script in a shell. If it fails, lastOutput is the last line that it printed. Programs
// that it leaves in the background keep running, and their output is discarded until life ends. If
// ctx ends before the script, it is stopped with its children.
func (s Script) Run(ctx, life context.Context) (lastOutput string, err error) {
	env := append(selfEnviron(s.Event, s.Self), s.Env...)
	p, err := s.Shell.run(ctx, s.Command, env, s.Input, s.Timeout)
	if p == nil {
		return "", err
	}

	if err != nil {
		grace, cancel := context.WithTimeout(life, outputGrace)
		output, _ := p.Output(grace)
		cancel()
		lastOutput = lastLine(output)
	}
	go p.Follow(life)
	return lastOutput, err
}

// run runs a command in a shell, with env besides the variables of the agent, and waits for it. A
// timeout of 0 means no limit. The process is nil if it could not be started, or the shell is
// simulated.
func (sh Shell) run(
	ctx context.Context, command string, env []string, input []byte, timeout time.Duration,
) (*subprocess.Process, error) {
	if sh != nil { // a simulated shell
		return nil, startError(sh(command, env, input))
	}

	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, timeout, fmt.Errorf("exceeded handler_timeout of %v", timeout))
		defer cancel()
	}

	p, err := subprocess.Start(ctx, subprocess.Shell(command), append(os.Environ(), env...), input, maxOutput)
	if err == nil {
		err = p.Wait()
	} else {
		err = startError(err)
	}

	// If the script was stopped, add the reason.
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = fmt.Errorf("%w: %w", err, cause)
	}
	return p, err
}
