package rollout

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// This file applies the timeout of a rollout to handlers, without ending a job or a migration.
// Its default is in api/rollout.go, and the wait for images is in download.go.

// installWait returns what the install of this member waits for, and a channel that is closed when that
// may have changed.
func (w *member) installWait() (protocol.Wait, <-chan struct{}) {
	if !w.observed(w.plan) {
		return protocol.Wait{}, nil
	}
	report, _, changed := w.cfg.Installs.Report(w.plan.Options.Service)
	return report.Wait, changed
}

// inGrace reports whether an old container finishes its work. Another install would signal it again,
// which makes most workers drop their job.
func (w *member) inGrace() bool {
	wait, _ := w.installWait()
	return wait.Code == protocol.WaitGrace
}

// afterInstallTime is like time.AfterFunc for the time limit of an install: it calls expire after
// the duration left. Meanwhile it reports what the install waits for. Two kinds of waits are special:
//
//   - The stop_grace_period of a container never counts.
//   - A migration counts while it runs, so it can exceed the limit. When it ends, its time is given
//     back, or the application would have none to start.
//
// stop ends the timer, and returns the time spent in both kinds of waits.
func (w *member) afterInstallTime(left time.Duration, expire func()) (stop func() time.Duration) {
	stopped := make(chan struct{})
	result := make(chan time.Duration, 1)
	go func() {
		var excused time.Duration   // extends the limit
		var migrating time.Duration // spent in the migration that still runs
		start := time.Now()
		for done := false; !done; {
			wait, changed := w.installWait()
			w.notices.wait(wait.Code, wait.Text)
			if wait.Code != protocol.WaitMigration {
				excused += migrating
				migrating = 0
			}

			var due <-chan time.Time // never fires in a grace period
			if wait.Code != protocol.WaitGrace {
				due = time.After(time.Until(start.Add(left + excused)))
			}
			since := time.Now()
			select {
			case <-changed:
			case <-stopped:
				done = true
			case <-due:
				expire()
				done = true
			}

			switch wait.Code {
			case protocol.WaitGrace:
				excused += time.Since(since)
			case protocol.WaitMigration:
				migrating += time.Since(since)
			}
		}
		result <- excused + migrating
	}()

	return func() time.Duration {
		close(stopped)
		defer w.notices.wait("", "")
		return <-result
	}
}

// apply waits for the handlers of the candidate, and stops them when the time left has passed. If a
// migration still runs then, the outcome pauses the rollout, because a rollback would stop it.
func (w *member) apply(phase context.Context, left time.Duration) (o outcome) {
	ctx, cancel := context.WithCancel(phase)
	defer cancel()
	stop := w.afterInstallTime(left, cancel)
	o.err = w.awaitApplied(ctx)
	o.Waited = stop()

	timedOut := o.err != nil && ctx.Err() != nil && phase.Err() == nil
	if !timedOut {
		return o
	}

	w.killCandidate(errOverdue)
	wait, _ := w.installWait()
	switch {
	case wait.Code == protocol.WaitMigration && w.stillMigrates(phase):
		o.err = errors.New(wait.Text + " after " + w.plan.Timeout().String())
		o.Hold = decide.HoldMigration
	case wait.Text != "":
		o.err = fmt.Errorf("%w: %s", o.err, wait.Text)
	case w.observed(w.plan):
		o.err = fmt.Errorf("%w; if the install needs longer, as for a unit that stops slowly, raise -timeout", o.err)
	}
	return o
}

// stillMigrates waits for a report from after the end of the handler. A migration has a container of its
// own, and outlives the handler. If it has just ended, the install may have stopped the old containers.
func (w *member) stillMigrates(phase context.Context) bool {
	if life.Sleep(phase, pollPause) != nil {
		return false
	}
	wait, _ := w.installWait()
	return wait.Code == protocol.WaitMigration
}
