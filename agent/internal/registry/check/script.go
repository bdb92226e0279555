package check

import (
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/subprocess"
)

const (
	maxPrinted  = 1 << 20                // a script that prints more bytes is killed
	printedPoll = 100 * time.Millisecond // how often that is checked
	outputGrace = time.Second            // for output of child processes after the script has exited
)

// runScript runs the command of a script check. When it ends or its time is up, its child processes
// are killed: otherwise a script that leaves a program behind would fill the host with them.
func (r *Runner) runScript(ctx context.Context, c definition.Check) outcome {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	env := append(os.Environ(), "GOSSIP_SELF_NAME="+r.cfg.NodeName, "GOSSIP_CHECK_ID="+c.ID, "GOSSIP_SERVICE_ID="+c.ServiceID)
	p, err := subprocess.Start(ctx, c.Args, env, nil, c.OutputMaxSize)
	if err != nil {
		return failed(ctx, "cannot run the check", err)
	}
	exited := make(chan error, 1)
	go func() { exited <- p.Wait() }()
	ticker := time.NewTicker(printedPoll)
	defer ticker.Stop()
	for running := true; running; {
		select {
		case err = <-exited:
			running = false
		case <-ticker.C:
			if p.Printed() > maxPrinted {
				cancel(errors.New("killed: it printed more than 1 MiB"))
			}
		}
	}
	grace, done := context.WithTimeout(ctx, outputGrace)
	output, _ := p.Output(grace)
	done()
	p.KillRest()
	cause := context.Cause(ctx)
	cancel(nil)
	p.Follow(ctx)
	var exit *exec.ExitError
	switch {
	case err == nil:
		return outcome{service.Passing, string(output)}
	case cause != nil:
		return outcome{service.Critical, cause.Error() + "\n" + string(output)}
	case errors.As(err, &exit) && exit.ExitCode() == 1:
		return outcome{service.Warning, cmp.Or(strings.TrimSpace(string(output)), err.Error())}
	}
	return outcome{service.Critical, string(output) + "\n" + err.Error()}
}
