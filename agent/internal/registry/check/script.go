package check

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/subprocess"
)

const (
	maxPrinted  = 1 << 20                // a script that prints more bytes is killed
	printedPoll = 100 * time.Millisecond // how often that is checked
	outputGrace = time.Second            // for output of child processes after the script has exited
	stopPause   = 200 * time.Millisecond // before a terminated script runs again
)

// forbiddenOutput is the output of a script that the agent may not run.
const forbiddenOutput = "not run, because enable_script_checks is off: turn it on, or move the check into a file"

// runScript runs the command of a script check. When it ends or its time is up, its child processes
// are stopped: otherwise a script that leaves a program behind would fill the host with them.
func (r *Runner) runScript(ctx context.Context, c definition.Check) outcome {
	if c.Forbidden {
		return outcome{service.Critical, forbiddenOutput}
	}

	out, err := r.execScript(ctx, c)
	if !terminated(err) {
		return out
	}
	// A service manager that stops the agent may signal the script a moment earlier.
	select {
	case <-ctx.Done(): // the agent stops, or the time is up
	case <-time.After(stopPause):
		out, _ = r.execScript(ctx, c)
	}
	return out
}

// terminated reports whether SIGTERM has ended a script, or the program that its shell ran.
func terminated(err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok {
		return false
	}
	status, _ := exit.Sys().(syscall.WaitStatus)
	return status.Signal() == syscall.SIGTERM || exit.ExitCode() == 128+int(syscall.SIGTERM)
}

// execScript runs a script once. Exit code 0 passes, and 1 is a warning. Any other code, a timeout or
// too much output is critical. It also returns the error of the process. See also PortClosed.
func (r *Runner) execScript(ctx context.Context, c definition.Check) (outcome, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	env := append(os.Environ(),
		"GOSSIP_SELF_NAME="+r.cfg.NodeName, "GOSSIP_CHECK_ID="+c.ID, "GOSSIP_SERVICE_ID="+c.ServiceID)
	p, err := subprocess.Start(ctx, c.Args, env, nil, c.OutputMaxSize)
	if err != nil {
		return failed(ctx, "cannot run the check", err), err
	}

	// Wait for the exit, and meanwhile watch how much the script prints.
	exited := make(chan error, 1)
	go func() { exited <- p.Wait() }()
	ticker := time.NewTicker(printedPoll)
	defer ticker.Stop()
	var exitErr error
	for running := true; running; {
		select {
		case exitErr = <-exited:
			running = false
		case <-ctx.Done():
			// The result does not wait for the end of the script, so clean up in the background.
			output, _ := p.Output(ctx)
			go func() {
				<-exited //nolint:errcheck // the result is that of the timeout
				p.KillRest()
				p.Follow(ctx)
			}()
			return outcome{service.Critical, context.Cause(ctx).Error() + "\n" + string(output)}, ctx.Err()
		case <-ticker.C:
			if p.Printed() > maxPrinted {
				cancel(errors.New("killed: it printed more than 1 MiB"))
			}
		}
	}

	// Child processes get a moment to finish their output, and are then killed.
	grace, done := context.WithTimeout(ctx, outputGrace)
	output, _ := p.Output(grace)
	done()
	p.KillRest()

	// With a cancelled context, Follow stops reading the output. The cause must be read before that.
	cause := context.Cause(ctx)
	cancel(nil)
	p.Follow(ctx)
	return scriptOutcome(string(output), exitErr, cause), exitErr
}

// scriptOutcome returns the outcome of a script that has exited. killReason is why the agent has
// cancelled the script, or nil.
func scriptOutcome(output string, exitErr, killReason error) outcome {
	var exit *exec.ExitError
	switch {
	case exitErr == nil:
		return outcome{service.Passing, output}
	case killReason != nil:
		return outcome{service.Critical, killReason.Error() + "\n" + output}
	case errors.As(exitErr, &exit) && exit.ExitCode() == 1:
		return outcome{service.Warning, cmp.Or(strings.TrimSpace(output), exitErr.Error())}
	}
	return outcome{service.Critical, output + "\n" + exitErr.Error()}
}
