package agentcmd

import (
	"context"
	"os"
	"syscall"
	"time"

	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/x/subprocess"
)

// prepareStop handles a signal to stop. It leaves the cluster if the settings ask for that.
func (p *process) prepareStop(ctx context.Context, sig os.Signal) error {
	leaveCluster := p.cfg.LeaveOnTerminate
	if sig == os.Interrupt {
		leaveCluster = !p.cfg.SkipLeaveOnInterrupt
	}

	if p.service != nil {
		p.prepareServiceStop(ctx, sig)
	}
	if p.service != nil || p.Getenv("NOTIFY_SOCKET") != "" {
		p.awaitHandlers(ctx, handlerWait, p.agent.HandlersBusy)
	} else {
		// An entry handler runs again after the next start, so the short wait is only for events.
		p.awaitHandlers(ctx, shortHandlerWait, p.agent.EventsBusy)
	}
	if !leaveCluster {
		return nil
	}
	return p.leave(ctx)
}

// awaitHandlers waits up to limit while handlers are busy. Event handlers start only in the first half
// of that time, so that the last one can end. The whole agent keeps running meanwhile, because
// handlers and clients use it. A second signal, other than SIGHUP, ends the wait.
func (p *process) awaitHandlers(ctx context.Context, limit time.Duration, busy func() bool) {
	p.agent.FinishEvents(limit / 2)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()

	for polls := 0; busy(); polls++ {
		if polls == 1 { // the first pause is also needed to find that an event has no handler
			p.printStatus("Waiting up to %v for handlers...", limit)
		}
		select {
		case <-ctx.Done():
			return
		case reply := <-p.reloads:
			reply <- p.reload()
		case sig := <-p.signals:
			if sig != syscall.SIGHUP {
				return
			}
		case <-time.After(20 * time.Millisecond):
			// Look at the handlers again.
		}
	}
}

// leave leaves the cluster. It ends early after a time limit or a second signal.
func (p *process) leave(ctx context.Context) error {
	p.printStatus("Gracefully shutting down agent...")
	ctx, cancel := context.WithTimeout(ctx, 2*p.cfg.BroadcastTimeout+leaveMargin)
	defer cancel()

	left := startStep(func() error { return p.agent.Leave(ctx) })
	sig, err := p.await(left)
	if err != nil {
		p.printError("Error: could not leave gracefully: %w", err)
	}
	if err != nil || sig != nil {
		return cli.ErrSilent
	}
	return nil
}

// end stops the agent and returns result, or the error of the stop if result is nil.
// Another signal ends the wait.
func (p *process) end(result error) error {
	defer subprocess.Abandon()
	if result == nil {
		// Turn the watchdog off: a slow disk must not turn a leave into a failure, and so into a
		// restart.
		p.feedWatchdog(0)
	}

	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	stopped := startStep(func() error { return p.agent.Stop(ctx) })
	if _, err := p.await(stopped); err != nil && result == nil {
		return fatal("", err)
	}
	return result
}
