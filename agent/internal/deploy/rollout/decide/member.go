package decide

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/gate"
)

// Host is what a member knows about itself.
type Host struct {
	Name string
	Now  time.Time
	// Done means that the work of the present phase has ended, and Error is why it has failed. The
	// work of the phases updated and failed is to watch the checks, and that of return-failed to wait
	// for a recovery.
	Done  bool
	Error string
	// PublicError replaces Error for clients that may not see handlers.
	PublicError string
	// Differs means that Error comes from the installer, not a check, so the member keeps its
	// traffic.
	Differs bool
	// SmokeFailed means that Error comes from the smoke test.
	SmokeFailed bool
	// The other results of the work have the meaning of the fields of Report.
	Before                       *gate.Baseline
	Parts                        *Parts
	Smoke                        *Smoke
	Down, Broken, Idle, Withheld bool
	Hold, Notice                 string
	// Waited is how long the work has waited for handlers that were busy with other keys, for
	// the stop_grace_period of a container, or for a migration.
	Waited time.Duration

	// WithFiles means that gossip's installer gets a candidate with files, which can have a migration.
	// Migrating means that the installer reports one, or does not answer.
	WithFiles, Migrating bool

	// Failed is since when the member has the phase failed.
	Failed time.Time
	// Servers returns, for each selected service of this member, the other nodes that get its traffic.
	Servers func() map[string][]string
	// Isolated is since when the agent has not reached its cluster; zero if it does.
	Isolated time.Time
	// Up reports whether another member is alive and runs gossip.
	Up func(member string) bool
}

// Next returns the report of a member after its next step, and when to decide again if nothing
// changes. old must belong to the rollout.
func Next(old Report, r Rollout, h Host) (next Report, wake time.Time) {
	m := &member{Report: old, rollout: r, plan: r.Plan, progress: r.Current(), host: h}
	m.Report = m.WithNotice(h.Notice)
	if h.Waited > 0 {
		m.Deadline = m.Deadline.Add(h.Waited)
	}

	switch {
	case m.returning():
		m.stepBack()
	case m.Phase == api.PhaseReturnFailed && h.Done && h.Error == "":
		// The member has recovered after a failed rollback.
		m.Phase = api.PhaseReturned
		m.ReturnError = ""
		m.PublicReturnError = ""
		m.Broken = false
	case r.Overwritten(): // by the promotion, or by a plain write
		m.stepAfterWrite()
	case m.updating():
		m.stepForward()
	case m.Busy(): // it is updated, or has failed
		m.stepAfterUpdate()
	case m.admitted() && m.abandoned():
		// The rollback began before the member did. It reports that it has nothing to undo.
		m.Attempt = m.progress.Attempt
		if m.Phase == api.PhaseWaiting {
			m.Phase = api.PhaseReturned
		}
	case m.admitted():
		m.begin()
	}
	return m.Report, m.wake
}

// maxNotice limits Report.Notice, which goes to all agents.
const maxNotice = 2000

// WithNotice appends the clauses that Notice lacks. Beyond maxNotice, the oldest give way.
func (r Report) WithNotice(added string) Report {
	const separator = "; "
	const omitted = "..."
	if r.Notice == "" || added == "" {
		r.Notice += added
	} else {
		clauses := extend(strings.Split(r.Notice, separator), strings.Split(added, separator)...)
		r.Notice = strings.Join(clauses, separator)
	}

	if over := len(r.Notice) - maxNotice; over > 0 {
		r.Notice = omitted + strings.ToValidUTF8(r.Notice[over+len(omitted):], "")
	}
	return r
}

// Restored returns the report of a member whose agent has restarted. A return gets new time. Other
// phases keep their deadline, but get no more than their whole time: the clock may have been set back.
func Restored(old Report, plan *Plan, now time.Time) Report {
	m := &member{Report: old, plan: plan, host: Host{Now: now}}
	if !old.HasCandidate() {
		m.enterFor(old.Phase, plan.Timeout())
	} else if old.Deadline.After(now.Add(m.timeOf(old.Phase))) {
		m.enter(old.Phase)
	}
	return m.Report
}

// Rebooted returns the report of a member whose host has returned from a shutdown. The step that this
// has interrupted gets its whole time again.
func Rebooted(old Report, plan *Plan, now time.Time) Report {
	m := &member{Report: old, plan: plan, host: Host{Now: now}}
	m.Stopped = false
	switch {
	case m.Phase == api.PhaseDraining && !m.Touched: // a drain fails until the agent has rejoined
		m.enterUndrained(api.PhaseWaiting)
	case m.updating():
		m.enter(m.Phase)
	}
	return m.Report
}

// member is the state machine of one member, for one step. Its methods change the Report.
//
// An update has the phases draining, applying, verifying, undraining and updated. A rollback, also
// called a return, has return-draining, returning and returned.
type member struct {
	Report
	rollout  Rollout
	plan     *Plan
	progress Progress
	host     Host
	wake     time.Time
}

// abandoned reports whether the rollout will not be promoted.
func (m *member) abandoned() bool {
	return m.progress.State != api.RolloutRunning && m.progress.State != api.RolloutPromoted
}

// admitted reports whether the driver has admitted the member to an attempt that it has not begun.
// An isolated member begins none.
func (m *member) admitted() bool {
	if m.progress.State.Ended() || !m.host.Isolated.IsZero() {
		return false
	}
	notBegun := m.Phase == api.PhaseWaiting || m.Attempt < m.progress.Attempt
	return notBegun && slices.Contains(m.progress.Admit, m.host.Name)
}

func (m *member) enter(phase api.RolloutPhase) { m.enterFor(phase, m.timeOf(phase)) }

func (m *member) enterFor(phase api.RolloutPhase, limit time.Duration) {
	m.Phase = phase
	m.Deadline = m.host.Now.Add(limit).UTC()
}

// enterUndrained enters a phase in which the member is not drained. It sets no new deadline.
func (m *member) enterUndrained(phase api.RolloutPhase) {
	m.Phase = phase
	m.Drain = false
}

// slack lets a wait for load balancers end before its phase does, so that the error names them.
const slack = 2 * time.Second

// timeOf returns the whole time of a phase.
func (m *member) timeOf(phase api.RolloutPhase) time.Duration {
	switch phase {
	case api.PhaseDraining, api.PhaseReturnDraining:
		return duration(m.plan.Options.Drain) + m.plan.BalancerWait() + slack
	case api.PhaseUndraining:
		return m.plan.BalancerWait() + slack
	case api.PhaseUpdated, api.PhaseFailed:
		return m.plan.Timeout() + m.plan.Watch()
	default:
		return m.plan.Timeout()
	}
}

// begin starts an attempt. A member that still has the candidate keeps what it noted before the first.
func (m *member) begin() {
	if !m.HasCandidate() {
		m.Report = Report{ID: m.ID, Overridden: m.Overridden}
	}
	m.Attempt = m.progress.Attempt
	m.Drain = !m.plan.Options.NoDrain
	m.Error = ""
	m.PublicError = ""
	m.Hold = ""
	m.MigrationEnded = false
	m.Broken = false
	m.Unhealthy = false
	m.enter(api.PhaseDraining)
}

// note keeps the state of the member before its first change.
func (m *member) note() {
	h := m.host
	m.Touched = true
	m.Before = h.Before
	m.Down = h.Down
	m.Idle = h.Idle
	m.Withheld = h.Withheld
	m.Parts = h.Parts
	m.Smoke = h.Smoke
}

// stepForward is the step of a member in the middle of its update. It enters the next phase when
// the work has succeeded, and leaves the update if the work has failed or the rollout is rolled
// back.
func (m *member) stepForward() {
	h := m.host
	switch {
	case m.sparesMigration() && m.mayHaveMigration():
		m.giveUpUnlessMigrating()
	case h.Done && h.Error != "" && m.retires():
		// An operator has stopped the member, which is no failure of the candidate.
		m.Retired = true
		m.enterUndrained(api.PhaseUpdated)
	case h.Done && h.Error != "":
		m.Error = h.Error
		m.PublicError = h.PublicError
		m.Hold = h.Hold
		m.Attempt = m.progress.Attempt
		// A member that got the candidate keeps it if the rules say so, as with on-failure=pause. But an
		// isolated member always rolls back, because the candidate may have cut it off. So does a
		// member that has failed its smoke test: its checks pass, so only the drain keeps clients away.
		mustReturn := !h.Isolated.IsZero() || h.SmokeFailed
		if m.Touched && m.keepsCandidate() && !mustReturn {
			m.enterUndrained(api.PhaseFailed)
		} else {
			m.giveUp()
		}
	case m.abandoned():
		m.giveUp()
	case !h.Done:
		// The work of the phase still runs.
	case m.Phase == api.PhaseDraining:
		if !m.Touched {
			m.note() // its state before the first change, for later comparison
		}
		m.enter(api.PhaseApplying)
	case m.Phase == api.PhaseApplying:
		m.Phase = api.PhaseVerifying // both phases share one deadline
	case m.Phase == api.PhaseVerifying:
		m.Unhealthy = h.Down // its checks keep it out of traffic, as they did before the change
		m.enter(api.PhaseUndraining)
	default: // the drain has ended
		m.enter(api.PhaseUpdated)
		m.Drain = false
	}
}

// retires reports whether checks fail because an operator has taken the member out since its change.
func (m *member) retires() bool { return m.Touched && m.host.Withheld && !m.Withheld }

// giveUp returns a member to the stable value in the middle of its update. It stays drained, and counts
// against -max-unavailable, until it has that value.
func (m *member) giveUp() {
	switch {
	case !m.Touched:
		m.enterUndrained(api.PhaseReturned)
	case m.Phase == api.PhaseUndraining || m.Phase == api.PhaseDraining: // it may have traffic
		m.enter(api.PhaseReturnDraining)
	default:
		m.beginReturn()
	}
}

// beginReturn enters the phase returning. Handlers that still run with the candidate keep the rest
// of their time.
func (m *member) beginReturn() {
	var rest time.Duration
	if m.Phase == api.PhaseApplying && !m.host.Done {
		rest = max(m.Deadline.Sub(m.host.Now), 0)
	}
	m.enterFor(api.PhaseReturning, rest+m.plan.Timeout())
}

// stepAfterUpdate is the step of a member whose update has ended, well or not, and that still has
// the candidate. The member stays as it is, begins its rollback, or tries again after a resume.
func (m *member) stepAfterUpdate() {
	if m.host.Done {
		m.applyWatchResult()
	}
	m.noteEndOfMigration()

	// A failed member that awaits its rollback is drained only while its checks are worse than before
	// (Broken), and another member can take its traffic.
	mustReturn := m.Phase == api.PhaseFailed && !m.keepsCandidate()
	m.Drain = mustReturn && m.Broken && !m.plan.Options.NoDrain && m.replaceable()

	switch {
	case m.isolatedTooLong():
		m.Error = cmp.Or(m.Error, "it lost contact with the cluster after the change")
		m.Attempt = m.progress.Attempt
		m.drainForReturn()
	case m.sparesMigration() && m.holdsMigration():
		// The rollback of this member waits for its migration.
	case m.abandoned() && m.mayReturn():
		// The rollback has reached this member.
		m.drainForReturn()
	case mustReturn && m.plan.Kind().Restores() && !m.abandoned():
		// An undo goes on past a failed member, which returns on its own.
		m.drainForReturn()
	case mustReturn && m.mayReturnWithoutDriver():
		// The driver is lost, and cannot order the rollback.
		m.drainForReturn()
	case m.Phase == api.PhaseFailed && m.admitted() && !m.abandoned():
		// A resume has admitted the failed member again.
		m.begin()
	}
}

// applyWatchResult updates the report of a member whose update has ended. The agent keeps watching
// the health of such a member, and m.host has the change that it has just seen.
func (m *member) applyWatchResult() {
	h := m.host
	switch {
	case m.Phase == api.PhaseFailed:
		// The member stays failed. Record only whether a check is still worse than before the update.
		m.Broken = h.Broken
	case h.Error == "":
		// Nothing is worse than before the update. Unhealthy marks a member that was critical before
		// the update and stayed so. The mark ends once its checks let it get traffic.
		m.Retired = false
		if !h.Down {
			m.Unhealthy = false
		}
	case m.retires():
		// An operator has taken the member out of traffic and stopped it. The candidate is not at fault.
		m.Retired = true
	default:
		// The candidate has failed after the update. If the installer has found that (Differs), and not
		// a check, the member does not count as broken, and keeps its traffic.
		m.Phase = api.PhaseFailed
		m.Error = h.Error
		m.PublicError = h.PublicError
		m.Attempt = m.progress.Attempt
		m.Broken = !h.Differs
		m.Retired = false
		m.host.Failed = h.Now
	}
}

// drainForReturn begins the rollback of a member whose update has ended. A member that the driver
// blames for failed requests counts as broken.
func (m *member) drainForReturn() {
	m.Drain = !m.plan.Options.NoDrain
	m.Broken = m.Broken || m.progress.Blamed == m.host.Name
	m.enter(api.PhaseReturnDraining)
}

// replaceable reports whether each service of the member has another server that has not failed.
func (m *member) replaceable() bool {
	for _, servers := range m.host.Servers() {
		if !slices.ContainsFunc(servers, func(name string) bool { return !m.rollout.Report(name).Broken }) {
			return false
		}
	}
	return true
}

// settleTime is how long members that fail together need to learn of each other.
const settleTime = 2 * time.Second

// mayReturnWithoutDriver reports whether a failed member may return although its driver is lost.
// They take turns by name.
func (m *member) mayReturnWithoutDriver() bool {
	if m.rollout.TakesTurns() || m.host.Up(m.rollout.Driver()) {
		return false
	}
	if due := m.host.Failed.Add(settleTime); m.host.Now.Before(due) {
		m.wake = due
		return false
	}
	return m.ahead(func(r Report) bool { return r.Phase == api.PhaseFailed }) < m.plan.Limit
}

// isolatedTooLong reports whether the member has been isolated for too long, from a time when the
// change may have been the cause. A later partition does not restart all members on one side.
func (m *member) isolatedTooLong() bool {
	since := m.host.Isolated
	if since.IsZero() || since.After(m.Deadline.Add(maxPatience)) {
		return false
	}
	if due := since.Add(m.plan.Patience()); m.host.Now.Before(due) {
		m.wake = due
		return false
	}
	return true
}

// TakesTurns reports whether the rollback has ended. Members that missed it have no driver any more,
// and take turns by name.
func (r Rollout) TakesTurns() bool { return r.Current().State == api.RolloutRolledBack }

// mayReturn reports whether the member may now drain for its rollback, without exceeding
// -max-unavailable.
func (m *member) mayReturn() bool {
	if !m.rollout.TakesTurns() {
		return slices.Contains(m.progress.Return, m.host.Name)
	}
	return m.ahead(Report.Busy) < m.plan.Limit
}

// ahead counts the members that are changing, and those with a smaller name that wait for their turn.
func (m *member) ahead(waits func(Report) bool) (n int) {
	for name, r := range m.rollout.Reports {
		if name == m.host.Name || r.ID != m.ID {
			continue
		}
		goesFirst := r.Changing() || (waits(r) && name < m.host.Name)
		if goesFirst && m.host.Up(name) {
			n++
		}
	}
	return n
}

// stepBack is the step of a member in the middle of its rollback.
func (m *member) stepBack() {
	switch {
	case !m.host.Done:
		// The work of the phase still runs.
	case m.Phase == api.PhaseReturnDraining: // also if the drain has failed: the candidate must go
		m.enter(api.PhaseReturning)
	case m.host.Error != "":
		m.ReturnError = m.host.Error
		m.PublicReturnError = m.host.PublicError
		m.Broken = m.host.Broken
		m.enterUndrained(api.PhaseReturnFailed)
	default:
		m.Broken = false
		m.enterUndrained(api.PhaseReturned)
	}
}

// stepAfterWrite ends the part of a member after a promotion or a plain write. A member in the
// middle of its update keeps the drain until its handlers have finished with the new stable value.
func (m *member) stepAfterWrite() {
	switch {
	case m.updating() && m.Touched:
		m.beginReturn()
	case m.Busy():
		// Drop the baseline, which would otherwise go to all agents once more.
		m.Before = nil
		m.Parts = nil
		m.Smoke = nil
		m.enterUndrained(api.PhaseReturned)
	}
}
