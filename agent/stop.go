package agent

import (
	"context"
	"errors"
	"time"
)

// handlerGrace is how long a stop waits for event handlers, so that the log has the results of quick
// ones. Others continue without the agent.
const handlerGrace = 250 * time.Millisecond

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

// HandlersBusy reports whether a handler runs, or an event waits for one.
func (a *Agent) HandlersBusy() bool {
	stats := a.handlers.Stats()
	return stats.Running+stats.Waiting > 0 || a.runningScripts.Load() > 0
}

// Done is closed when the agent should be stopped: after a leave over RPC, a lost vote about its
// name, a new address of the host, failed joins, or a call of Stop. Err returns the reason.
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
