package decide

import (
	"cmp"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// Host is what a member knows about itself.
type Host struct {
	Name string
	Now  time.Time
	// Done means that the work of the present phase has ended, and Error is why it has failed. The
	// work of the phase updated is to watch the checks, and that of return-failed to wait for a recovery.
	Done  bool
	Error string
	// Critical means that the checks keep an instance out of traffic.
	Critical bool
	Warning  bool // of a check
	// Isolated is since when the agent has not reached its cluster; zero if it does.
	Isolated time.Time
	// Up reports whether another member is alive and runs gossip.
	Up func(member string) bool
}

// Next returns the report of a member after its next step, and when to decide again if nothing
// changes. old must belong to the rollout.
func Next(old Report, r Rollout, h Host) (next Report, wake time.Time) {
	m := &member{Report: old, rollout: r, plan: r.Plan, progress: r.Current(), host: h}
	switch {
	case m.returning():
		m.stepBack()
	case m.Phase == api.PhaseReturnFailed && h.Done && h.Error == "":
		m.Phase, m.ReturnError = api.PhaseReturned, ""
	case r.Overwritten():
		m.release()
	case m.updating():
		m.stepForward()
	case m.Busy():
		m.hold()
	case m.admitted() && m.undone():
		m.Report = Report{ID: m.ID, Phase: api.PhaseReturned, Attempt: m.progress.Attempt}
	case m.admitted():
		m.begin()
	}
	return m.Report, m.wake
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

type member struct {
	Report
	rollout  Rollout
	plan     *Plan
	progress Progress
	host     Host
	wake     time.Time
}

// undone reports whether the rollout will not be promoted.
func (m *member) undone() bool {
	return m.progress.State != api.RolloutRunning && m.progress.State != api.RolloutPromoted
}

func (m *member) admitted() bool {
	return !m.progress.State.Ended() && m.host.Isolated.IsZero() && slices.Contains(m.progress.Admit, m.host.Name) &&
		(m.Phase == api.PhaseWaiting || m.Attempt < m.progress.Attempt)
}

func (m *member) enter(phase api.RolloutPhase) { m.enterFor(phase, m.timeOf(phase)) }

func (m *member) enterFor(phase api.RolloutPhase, limit time.Duration) {
	m.Phase, m.Deadline = phase, m.host.Now.Add(limit).UTC()
}

func (m *member) rest(phase api.RolloutPhase) { m.Phase, m.Drain = phase, false }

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

func (m *member) begin() {
	retry := m.HasCandidate()
	if !retry {
		m.Critical, m.Warning = m.host.Critical, m.host.Warning
	}
	m.Report = Report{
		ID: m.ID, Attempt: m.progress.Attempt, Drain: !m.plan.Options.NoDrain, Touched: retry,
		Critical: m.Critical, Warning: m.Warning,
	}
	m.enter(api.PhaseDraining)
}

func (m *member) stepForward() {
	h := m.host
	switch {
	case h.Done && h.Error != "" && m.Phase == api.PhaseVerifying && m.Critical && h.Isolated.IsZero():
		m.Unhealthy = true
		m.rest(api.PhaseUpdated)
	case h.Done && h.Error != "":
		m.Error, m.Attempt = h.Error, m.progress.Attempt
		if m.Touched && m.plan.pauses() && !m.undone() && h.Isolated.IsZero() {
			m.rest(api.PhaseFailed)
		} else {
			m.giveUp()
		}
	case m.undone():
		m.giveUp()
	case !h.Done:
	case m.Phase == api.PhaseDraining:
		m.Touched = true
		m.enter(api.PhaseApplying)
	case m.Phase == api.PhaseApplying:
		if m.Phase = api.PhaseVerifying; m.Critical {
			m.enterFor(api.PhaseVerifying, min(m.plan.Patience(), m.Deadline.Sub(h.Now)))
		}
	case m.Phase == api.PhaseVerifying:
		m.enter(api.PhaseUndraining)
	default:
		m.enter(api.PhaseUpdated)
		m.Drain = false
	}
}

// giveUp ends an update. The member keeps its drain and its place until it is back.
func (m *member) giveUp() {
	switch {
	case !m.Touched:
		m.rest(api.PhaseReturned)
	case m.Phase == api.PhaseUndraining || m.Phase == api.PhaseDraining: // it may have traffic
		m.enter(api.PhaseReturnDraining)
	default:
		m.beginReturn()
	}
}

// beginReturn leaves scripts that run with the candidate the rest of their time.
func (m *member) beginReturn() {
	var rest time.Duration
	if m.Phase == api.PhaseApplying && !m.host.Done {
		rest = max(m.Deadline.Sub(m.host.Now), 0)
	}
	m.enterFor(api.PhaseReturning, rest+m.plan.Timeout())
}

// hold is the step of a member that has the candidate and is not drained.
func (m *member) hold() {
	h := m.host
	if m.Phase == api.PhaseUpdated && h.Done && h.Error != "" {
		m.Phase, m.Error, m.Attempt = api.PhaseFailed, h.Error, m.progress.Attempt
	}
	broken := m.Phase == api.PhaseFailed && h.Critical && (!m.plan.pauses() || m.undone())
	switch {
	case m.cutOff():
		m.Error, m.Attempt = cmp.Or(m.Error, "it lost contact with the cluster after the change"), m.progress.Attempt
		m.enter(api.PhaseReturning)
	case m.undone() && m.turn():
		m.Drain = !m.plan.Options.NoDrain
		m.enter(api.PhaseReturnDraining)
	case broken:
		m.enter(api.PhaseReturning)
	case m.Phase == api.PhaseFailed && m.admitted() && !m.undone():
		m.begin()
	}
}

// cutOff reports whether the member has been isolated for too long, from a time when the change may
// have been the cause. A later partition does not restart all members on one side.
func (m *member) cutOff() bool {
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

// TakesTurns reports whether Next needs the reports of other members. Those that missed the rollback
// have no driver any more, and take turns by name.
func (r Rollout) TakesTurns() bool { return r.Current().State == api.RolloutRolledBack }

// turn reports whether the member may drain to return.
func (m *member) turn() bool {
	if !m.rollout.TakesTurns() {
		return slices.Contains(m.progress.Return, m.host.Name)
	}
	ahead := 0
	for name, r := range m.rollout.Reports {
		ahead += count(name != m.host.Name && r.ID == m.ID && (r.Changing() || r.Busy() && name < m.host.Name) && m.host.Up(name))
	}
	return ahead < m.plan.Limit
}

func (m *member) stepBack() {
	switch {
	case !m.host.Done:
	case m.Phase == api.PhaseReturnDraining: // also if the drain has failed: the candidate must go
		m.enter(api.PhaseReturning)
	case m.host.Error != "" && !m.Critical:
		m.ReturnError = m.host.Error
		m.rest(api.PhaseReturnFailed)
	default:
		m.rest(api.PhaseReturned)
	}
}

// release ends the part of a member after a promotion or a plain write. A member in the middle of its
// update keeps the drain until its handlers have finished with the new stable value.
func (m *member) release() {
	switch {
	case m.updating() && m.Touched:
		m.beginReturn()
	case m.Busy():
		m.rest(api.PhaseReturned)
	}
}
