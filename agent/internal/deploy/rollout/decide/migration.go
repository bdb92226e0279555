package decide

import (
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// This file keeps a newer deploy from ending a migration, and reports when one has ended.
//
// A migration has its own container, so it outlives its handler. The install of the rollback stops
// it. A client cannot prevent that by looking first, because the migration can start just afterwards.
// So the member stops its handler, then looks, and keeps the candidate while a migration runs.
//
// The same applies when an install times out. The agent stops the handler, which would otherwise
// replace the containers later, without a drain. The next attempt waits for the migration's
// container.

// AwaitsMigrations reports whether the rollout was aborted in a way that must end no migration.
func (r Rollout) AwaitsMigrations() bool {
	return r.Order.Action == api.RolloutAbort && r.Order.AwaitMigrations
}

// SparingMigrations returns an order of NextOrder as one that must end no migration. If an operator
// has aborted the rollout before, that abort stays in effect.
func (r Rollout) SparingMigrations(next Order) Order {
	next.AwaitMigrations = r.Order.Action != api.RolloutAbort || r.Order.AwaitMigrations
	return next
}

// holdsMigration reports whether the member keeps the candidate for a migration that may still run.
func (r Report) holdsMigration() bool {
	return r.Phase == api.PhaseFailed && r.Hold == HoldMigration && !r.MigrationEnded
}

// sparesMigration reports whether a rollback has begun that must end no migration. The decision of
// the driver can arrive before the order that says so.
func (m *member) sparesMigration() bool {
	lacksOrder := m.progress.Seq > m.rollout.Order.Seq
	return m.abandoned() && (m.rollout.AwaitsMigrations() || lacksOrder)
}

// mayHaveMigration reports whether the member is at a point of its update at which a migration can
// run. In the drain of a second attempt, that is the migration of the first.
func (m *member) mayHaveMigration() bool {
	return m.host.WithFiles && m.Touched && (m.Phase == api.PhaseApplying || m.Phase == api.PhaseDraining)
}

// giveUpUnlessMigrating is giveUp for a rollback that must end no migration.
func (m *member) giveUpUnlessMigrating() {
	applying := m.Phase == api.PhaseApplying
	installed := applying && m.host.Error == ""
	switch {
	case applying && !m.host.Done:
	// Until the handler has stopped, it can still start a migration.
	case m.host.Migrating && !installed:
		m.Error = "a one-shot was running at the abort"
		m.Hold = HoldMigration
		m.enterUndrained(api.PhaseFailed)
	default:
		m.giveUp()
	}
}

// noteEndOfMigration follows the migration for which a member keeps the candidate.
func (m *member) noteEndOfMigration() {
	m.MigrationEnded = m.Hold == HoldMigration && !m.host.Migrating
	if m.MigrationEnded {
		m.Error = "its install was stopped during a one-shot"
	}
}

// showEndOfMigrations corrects the reason of a pause if its migrations have ended. A driver writes
// that reason only once.
func (r Rollout) showEndOfMigrations(s *api.Rollout, lost string) {
	var ended []string
	for name := range r.Reports {
		switch report := r.Report(name); {
		case report.holdsMigration(), report.WaitsCode == HoldMigration:
			return
		case report.MigrationEnded:
			ended = append(ended, name)
		}
	}
	if len(ended) == 0 {
		return
	}

	slices.Sort(ended)
	reason := "the migration on " + phrase.Some(ended) + " has ended"
	if s.Code != HoldMigration {
		s.Reason += "; since then, " + reason
		return
	}
	s.Code = codeMigrationEnded
	s.Reason = reason + " after the timeout; repeat the command to continue, or deploy another release"
	if lost != "" {
		s.Reason += "; " + lost
	}
}
