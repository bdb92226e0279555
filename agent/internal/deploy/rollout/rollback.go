package rollout

import (
	"context"
	"errors"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// After a failed return, a member looks for its recovery for a limited time.
const (
	recoveryWait = time.Hour
	recoveryPoll = time.Second
)

var (
	errOverdue = errors.New("exceeded the timeout of the rollout")
	errAborted = errors.New("the rollout was aborted")
)

// killCandidate ends the scripts that still run with the candidate, unless it is promoted.
func (w *member) killCandidate(cause error) {
	if version := kv.Version(w.plan.Version); w.store.Get(w.plan.Key).Stamp().Version != version {
		w.cfg.Entries.KillHandlers(w.plan.Key, version, cause)
	}
}

// verifyReturn completes the rollback of this member: it waits for the handlers and checks with the
// stable value, and ends the drain. It waits for the handlers even somewhat beyond the deadline,
// because after the end of the drain they would restart a service that gets traffic.
// decide/driver.go decides when a rollout is rolled back.
func (w *member) verifyReturn(phase context.Context, r decide.Report) error {
	left := r.Deadline.Sub(w.cfg.Now())
	applying, cancel := context.WithCancel(phase)
	defer cancel()

	// Two timers run during the wait. The first kills handlers that still run with the candidate,
	// early enough to leave a full timeout for the stable value. The second ends the wait.
	stopKill := w.afterInstallTime(left-w.plan.Timeout(), func() { w.killCandidate(errOverdue) })
	stopWait := w.afterInstallTime(max(left, 0)+w.plan.BalancerWait(), cancel)
	err := w.awaitApplied(applying)
	stopKill()
	uncounted := stopWait() // the time of grace periods and migrations
	deadline := r.Deadline.Add(uncounted)
	if err != nil {
		return err
	}

	// The checks get some time, even if the handlers have used up the deadline.
	w.installed = time.Now()
	ctx, cancel := context.WithTimeout(phase, max(w.plan.Patience(), deadline.Sub(w.cfg.Now())))
	defer cancel()
	if _, err := w.update.Verify(ctx); err != nil {
		return err
	}

	// End the drain. From here on, problems are only warnings.
	ctx, cancel = context.WithTimeout(phase, w.plan.BalancerWait())
	defer cancel()
	if err := w.update.Finish(ctx); err != nil {
		w.notices.warn("with the stable value: " + w.cfg.Updater.PublicText(err))
	}
	w.warnIfStableDiffers(phase)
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
		verdict, _ := w.judge(w.plan, r)
		looksHealthy := w.cfg.Entries.Handled(w.plan.Key) && verdict.Err() == nil
		if looksHealthy && w.recovered(ctx, r) {
			return nil
		}
	}
}

// recovered runs the checks again, because their results may be older than the handlers.
func (w *member) recovered(ctx context.Context, r decide.Report) bool {
	ctx, cancel := context.WithTimeout(ctx, w.plan.Patience())
	defer cancel()
	defer w.closeUpdate()
	if w.cfg.Templates(ctx, w.plan.Key) != nil || w.open(ctx, r) != nil {
		return false
	}
	_, err := w.update.Verify(ctx)
	return err == nil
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

// FailedReturns returns ReturnFailed for each rollout that was rolled back, by ID.
func (m *Manager) FailedReturns() map[string][]string {
	records, _ := m.load()
	all := map[string][]string{}
	snap := m.cfg.View.Load()
	for _, r := range records.all(m.store) {
		if r.Current().State == api.RolloutRolledBack {
			all[r.Plan.ID] = ReturnFailed(r.Status(members(r, snap), ""))
		}
	}
	return all
}
