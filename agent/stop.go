package agent

import (
	"context"
	"errors"
	"time"

	"github.com/gossip/gossip/agent/internal/core"
	"github.com/gossip/gossip/agent/internal/state"
)

// leavePropagateDelay is how long a leaving agent stays to let the news spread (Serf reference 2.4).
const leavePropagateDelay = time.Second

// handlerGrace is how long a stop waits for event handlers, so that the log has the results of quick ones. Others continue
// without the agent.
const handlerGrace = 250 * time.Millisecond

// onStop registers a function that undoes a step of Start.
func (a *Agent) onStop(name string, f func(context.Context) error) { a.life.OnStop(name, f) }

// Stop stops the agent immediately and waits for everything it started. Pending work is cancelled
// when ctx ends. Without a Leave before, other members mark this one as failed.
func (a *Agent) Stop(ctx context.Context) error {
	a.quit(nil)
	errs := []error{a.life.Stop(ctx)}
	a.log.Info("shutdown complete")
	a.logs.Release()
	if a.syslog != nil {
		errs = append(errs, a.syslog.Close())
	}
	return errors.Join(errs...)
}

// spawn runs f in a goroutine that Stop waits for.
func (a *Agent) spawn(f func()) bool { return a.life.Go(f) }

// Leave announces that this member leaves and waits for the message to spread: about a second, or
// up to twice the broadcast timeout more if no member receives it. The agent runs until Stop.
// Leaving twice is no error.
func (a *Agent) Leave(ctx context.Context) error {
	a.log.Info("requesting graceful leave")
	if a.snapshot != nil {
		if err := a.snapshot.Leave(ctx); err != nil {
			a.log.Error("the snapshot does not know of the leave: a restart will rejoin", "err", err)
		}
	}
	a.services.Close()
	err := a.core.Do(ctx, state.LeaveBegin{}, a.cfg.BroadcastTimeout)
	switch {
	case errors.Is(err, state.ErrLeft):
		return nil
	case errors.Is(err, core.ErrBroadcast):
		a.log.Warn("timeout while waiting for graceful leave")
	case err != nil:
		return err
	}
	if err := a.gossip.Leave(a.cfg.BroadcastTimeout); err != nil {
		a.log.Warn("the leave may not have reached anyone", "err", err)
	}
	select {
	case <-time.After(leavePropagateDelay):
	case <-ctx.Done():
		return ctx.Err()
	}
	return a.core.Do(ctx, state.LeaveDone{}, 0)
}

// Done is closed when the agent should be stopped: after a leave over RPC, a lost vote about its
// name, failed joins, or a call of Stop. Err returns the reason.
func (a *Agent) Done() <-chan struct{} { return a.done }

// Err returns nil while Done is open, or if it was closed without a fault.
func (a *Agent) Err() error {
	select {
	case <-a.done:
		return a.err
	default:
		return nil
	}
}

// quit closes Done. Only the first reason is kept.
func (a *Agent) quit(reason error) {
	a.quitOnce.Do(func() {
		a.err = reason
		close(a.done)
	})
}
