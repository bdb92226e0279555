package rollout

import (
	"context"
	"errors"
	"time"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/rollout/decide"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/update"
)

// After a failed return, a member looks for its recovery for a limited time.
const (
	recoveryWait = time.Hour
	recoveryPoll = time.Second
)

var errOverdue = errors.New("exceeded the timeout of the rollout")

// killCandidate ends the scripts that still run with the candidate, unless it is promoted.
func (w *member) killCandidate() {
	if version := kv.Version(w.plan.Version); w.store.Get(w.plan.Key).Stamp().Version != version {
		w.cfg.Entries.KillHandlers(w.plan.Key, version, errOverdue)
	}
}

// verifyReturn waits for the handlers and checks with the stable value. Handlers may exceed the
// deadline: without the drain, they would restart the service in traffic.
func (w *member) verifyReturn(phase context.Context, r decide.Report) error {
	left := r.Deadline.Sub(w.cfg.Now())
	defer time.AfterFunc(left-w.plan.Timeout(), w.killCandidate).Stop()
	applying, cancel := context.WithTimeout(phase, max(left, 0)+w.plan.BalancerWait())
	defer cancel()
	if err := w.awaitApplied(applying); err != nil {
		return err
	}
	limit := w.plan.Patience()
	if !r.Critical {
		limit = max(limit, r.Deadline.Sub(w.cfg.Now()))
	}
	ctx, cancel := context.WithTimeout(phase, limit)
	defer cancel()
	if err := w.each(ctx, (*update.Update).Verify); err != nil {
		return err
	}
	if err := w.each(ctx, (*update.Update).Finish); err != nil && w.life.Err() == nil {
		w.cfg.Log.Warn("the stable value is healthy again, but not all load balancers confirm that", "key", w.plan.Key, "err", err)
	}
	return nil
}

// awaitRecovery returns nil when handlers, templates and checks have passed with the stable value.
func (w *member) awaitRecovery(phase context.Context, r decide.Report) error {
	ctx, cancel := context.WithTimeout(phase, recoveryWait)
	defer cancel()
	for {
		if err := life.Sleep(ctx, recoveryPoll); err != nil {
			return err
		}
		if w.cfg.Entries.Handled(w.plan.Key) && w.failure(w.names(), r) == nil && w.recovered(ctx, r) {
			return nil
		}
	}
}

// recovered runs the checks again, because their results may be older than the handlers.
func (w *member) recovered(ctx context.Context, r decide.Report) bool {
	ctx, cancel := context.WithTimeout(ctx, w.plan.Patience())
	defer cancel()
	defer w.closeUpdates()
	return w.cfg.Templates(ctx, w.plan.Key) == nil && w.begin(ctx, r) == nil && w.each(ctx, (*update.Update).Verify) == nil
}

// outdated reports whether the key has changed or has a later rollout.
func (w *member) outdated(r decide.Rollout, records records) bool {
	for _, plan := range records.plans {
		if plan.Key == w.plan.Key && compareAge(plan, w.plan) > 0 {
			return true
		}
	}
	return r.Overwritten() || records.plans[w.plan.ID] == nil
}
