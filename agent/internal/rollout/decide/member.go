package decide

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/gate"
	"github.com/gossip/gossip/agent/service"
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
	// PublicError is as in Report.
	PublicError string
	// Differs means that Error is an observation, which takes no member out of traffic.
	Differs bool
	// The other results of the work have the meaning of the fields of Report.
	Before                       *gate.Baseline
	Parts                        *Parts
	Down, Broken, Idle, Withheld bool
	Hold, Notice                 string
	// Waited is how long the work has waited for handlers that were busy with other keys, for
	// the stop_grace_period of a container, or for a migration.
	Waited time.Duration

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
		m.Phase = api.PhaseReturned
		m.ReturnError = ""
		m.PublicReturnError = ""
		m.Broken = false
	case r.Overwritten():
		m.release()
	case m.updating():
		m.stepForward()
	case m.Busy():
		m.hold()
	case m.admitted() && m.undone():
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
	const separator, omitted = "; ", "..."
	if r.Notice == "" || added == "" {
		r.Notice += added
	} else {
		r.Notice = strings.Join(extend(strings.Split(r.Notice, separator), strings.Split(added, separator)...), separator)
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
		m.rest(api.PhaseWaiting)
	case m.updating():
		m.enter(m.Phase)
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
	m.Phase = phase
	m.Deadline = m.host.Now.Add(limit).UTC()
}

func (m *member) rest(phase api.RolloutPhase) {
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
		m.Report = Report{ID: m.ID}
	}
	m.Attempt = m.progress.Attempt
	m.Drain = !m.plan.Options.NoDrain
	m.Error = ""
	m.PublicError = ""
	m.Hold = ""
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
	if h.Before != nil {
		m.Critical, m.Warning = h.Before.Has(service.Critical), h.Before.Has(service.Warning)
	}
}

func (m *member) stepForward() {
	h := m.host
	switch {
	case h.Done && h.Error != "" && m.retires():
		m.Retired = true
		m.rest(api.PhaseUpdated)
	case h.Done && h.Error != "":
		m.Error = h.Error
		m.PublicError = h.PublicError
		m.Hold = h.Hold
		m.Attempt = m.progress.Attempt
		if m.Touched && m.keepsCandidate() && h.Isolated.IsZero() {
			m.rest(api.PhaseFailed)
		} else {
			m.giveUp()
		}
	case m.undone():
		m.giveUp()
	case !h.Done:
	case m.Phase == api.PhaseDraining:
		if !m.Touched {
			m.note()
		}
		m.enter(api.PhaseApplying)
	case m.Phase == api.PhaseApplying:
		m.Phase = api.PhaseVerifying
	case m.Phase == api.PhaseVerifying:
		m.Unhealthy = h.Down
		m.enter(api.PhaseUndraining)
	default:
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

// hold is the step of a member whose update has ended, well or not, while the rollout goes on. Its checks
// can still fail it. A failed member is drained only while it is broken, and another one serves.
func (m *member) hold() {
	switch h := m.host; {
	case !h.Done:
	case m.Phase == api.PhaseFailed:
		m.Broken = h.Broken
	case h.Error == "" || m.retires():
		m.Retired = h.Error != ""
		m.Unhealthy = m.Unhealthy && (m.Retired || h.Down) // a later pass is proof, too
	default:
		m.Phase = api.PhaseFailed
		m.Error = h.Error
		m.Attempt = m.progress.Attempt
		m.Broken = !h.Differs
		m.Retired = false
		m.host.Failed = h.Now
	}
	returns := m.Phase == api.PhaseFailed && !m.keepsCandidate()
	m.Drain = returns && m.Broken && !m.plan.Options.NoDrain && m.replaceable()
	switch {
	case m.cutOff():
		m.Error = cmp.Or(m.Error, "it lost contact with the cluster after the change")
		m.Attempt = m.progress.Attempt
		fallthrough
	case m.undone() && m.turn(), returns && m.plan.Kind().Restores() && !m.undone(), returns && m.orphanTurn():
		m.Drain = !m.plan.Options.NoDrain
		m.Broken = m.Broken || m.progress.Blamed == m.host.Name
		m.enter(api.PhaseReturnDraining)
	case m.Phase == api.PhaseFailed && m.admitted() && !m.undone():
		m.begin()
	}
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

// orphanTurn reports whether a failed member may return although its driver is lost. They take turns by name.
func (m *member) orphanTurn() bool {
	if m.rollout.TakesTurns() || m.host.Up(m.rollout.Driver()) {
		return false
	}
	if due := m.host.Failed.Add(settleTime); m.host.Now.Before(due) {
		m.wake = due
		return false
	}
	return m.ahead(func(r Report) bool { return r.Phase == api.PhaseFailed }) < m.plan.Limit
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

// TakesTurns reports whether the rollback has ended. Members that missed it have no driver any more,
// and take turns by name.
func (r Rollout) TakesTurns() bool { return r.Current().State == api.RolloutRolledBack }

// turn reports whether the member may now drain for its rollback, without exceeding -max-unavailable.
func (m *member) turn() bool {
	if !m.rollout.TakesTurns() {
		return slices.Contains(m.progress.Return, m.host.Name)
	}
	return m.ahead(Report.Busy) < m.plan.Limit
}

// ahead counts the members that are changing, and those with a smaller name that wait for their turn.
func (m *member) ahead(waits func(Report) bool) (n int) {
	for name, r := range m.rollout.Reports {
		n += count(name != m.host.Name && r.ID == m.ID && (r.Changing() || waits(r) && name < m.host.Name) && m.host.Up(name))
	}
	return n
}

func (m *member) stepBack() {
	switch {
	case !m.host.Done:
	case m.Phase == api.PhaseReturnDraining: // also if the drain has failed: the candidate must go
		m.enter(api.PhaseReturning)
	case m.host.Error != "":
		m.ReturnError = m.host.Error
		m.PublicReturnError = m.host.PublicError
		m.Broken = m.host.Broken
		m.rest(api.PhaseReturnFailed)
	default:
		m.Broken = false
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
		m.Before, m.Parts = nil, nil // they would go to all agents once more
		m.rest(api.PhaseReturned)
	}
}
