package node

import (
	"context"
	"errors"
	"time"

	"github.com/gossip/gossip/agent/internal/event/handler"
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

// FinishEvents prepares for Stop. It queues the events that coalescing holds, and lets no event handler
// start later than limit from now. The agent keeps serving, so wait while EventsBusy. Stop saves the
// remaining user events for the next start.
func (a *Agent) FinishEvents(limit time.Duration) {
	a.pipeline.Flush()
	endStarts := time.AfterFunc(limit, a.handlers.EndStarts)
	context.AfterFunc(a.life, func() { endStarts.Stop() })
}

// EventsBusy reports whether an event handler runs, or will start for a queued event.
func (a *Agent) EventsBusy() bool { return a.handlers.Busy() }

// HandlersBusy is EventsBusy, and also reports an entry handler that runs.
func (a *Agent) HandlersBusy() bool { return a.EventsBusy() || a.runningScripts.Load() > 0 }

// saveEvents saves the events that a stop leaves.
func (a *Agent) saveEvents(events []handler.Unstarted) error {
	switch {
	case a.dataDir == "":
		return errors.New("the agent has no data directory")
	case a.removed.Load(): // its next start may be in another cluster
		return errors.New("the host has left its cluster")
	}
	return handler.SaveQueue(a.dataDir, events)
}

// takeSavedEvents returns what saveEvents has saved in the last run.
func (a *Agent) takeSavedEvents() ([]handler.Unstarted, error) {
	if a.dataDir == "" {
		return nil, nil
	}
	return handler.TakeQueue(a.dataDir, a.log)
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

// quitForFrontend is quit after a listener has failed, or with nil after 'gossip leave'.
func (a *Agent) quitForFrontend(reason error) {
	if reason == nil {
		a.removed.Store(true)
	}
	a.quit(reason)
}

// quit closes Done. Only the first reason is kept.
func (a *Agent) quit(reason error) {
	a.quitOnce.Do(func() {
		a.err = reason
		close(a.done)
	})
}
