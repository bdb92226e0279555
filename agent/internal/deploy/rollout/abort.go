package rollout

import (
	"context"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/system/life"
)

// This file stops the handlers of a member after an abort. decide/migration.go has the rules for an
// abort that must end no migration.

// killIfAborted kills the handlers that still run with the candidate after an abort, unless an old
// container is in its stop_grace_period.
func (w *member) killIfAborted(r decide.Rollout) {
	if r.Order.Action != api.RolloutAbort || w.inGrace() {
		return
	}

	kills := w.report.Phase == api.PhaseReturning
	if r.AwaitsMigrations() && w.installsFiles() {
		// In the phase returning, the install of the rollback would follow at once.
		kills = w.report.Phase == api.PhaseApplying && r.Current().State == api.RolloutRollingBack
	}
	if kills {
		w.killCandidate(errAborted)
	}
}

// awaitMigrationReport gives the installer time to report a migration that a handler has started
// just before such an abort has killed it.
func (w *member) awaitMigrationReport(phase context.Context) {
	records, _ := w.loadOwn()
	if w.rollout(records).AwaitsMigrations() {
		_ = life.Sleep(phase, pollPause)
	}
}

// installsFiles returns decide.Host.WithFiles.
func (w *member) installsFiles() bool {
	e := candidate(w.plan, w.store)
	return e != nil && bundle.Is(e.Value) && w.observed(w.plan)
}

// migrating returns decide.Host.Migrating.
func (w *member) migrating() bool {
	report, _, _ := w.cfg.Installs.Report(w.plan.Options.Service)
	silent := report.Order.Release == "" && report.Observed.Find(api.DifferenceUnknown) != nil
	return silent || report.Wait.Code == protocol.WaitMigration
}
