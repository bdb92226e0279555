package decide

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// result returns what users see of a report. Phases such as left and withdrawn are derived here,
// and never stored.
func (r Rollout) result(report Report, m Member, state api.RolloutState) Result {
	result := report.result(state)
	promoted := state == api.RolloutPromoted
	hasGoodCandidate := report.Touched && report.Busy() && report.Error == ""
	stoppedAfterUpdate := (m.Left && !report.updating()) || report.Retired
	keyHasNoValue := r.Plan.Created == 0 && !r.Overwritten()

	switch {
	case report.Hold != "" && !report.Touched:
		// A pause has stopped the member before its change.
		return Result{Phase: api.PhaseWaiting}
	case promoted && report.failed() && r.Plan.Kind().Restores():
		// An undo or repair is promoted despite failed members.
		result.Phase = api.PhaseFailed
	case promoted && !report.Touched:
		// The member never had its turn.
		return Result{Phase: api.PhaseWaiting}
	case hasGoodCandidate && stoppedAfterUpdate, promoted && report.Touched && m.Left:
		// The member got the candidate, and has then left the cluster or was stopped.
		result.Phase = api.PhaseLeft
	case promoted && result.Phase == api.PhaseUpdated && report.LateSmoke.Failure != "":
		// The member keeps the release of an undo, with which its page fails.
		return Result{Phase: api.PhaseFailed, Error: report.LateSmoke.Failure}
	case result.Phase == api.PhaseUpdated && report.Idle:
		// The member has no handler or template for the key.
		result.Phase = api.PhaseUnchanged
	case result.Phase == api.PhaseReturned && report.Touched && keyHasNoValue:
		// There was no stable value to return to.
		result.Phase = api.PhaseWithdrawn
	}
	return result
}

// result returns the phase of a report, with the errors of its update and its rollback in one text.
func (r Report) result(state api.RolloutState) Result {
	if state == api.RolloutPromoted && r.Touched && r.Error == "" {
		return Result{Phase: api.PhaseUpdated} // it has returned to the stable value, which is the candidate
	}

	why := r.failure()
	if r.ReturnError != "" {
		if why.all != "" {
			why = why.then(plain("; "))
		}
		why = why.then(plain("with the stable value: ")).then(r.returnFailure())
	}
	all, public := why.fields()
	return Result{r.Phase, all, public}
}

// Paused returns why a rollout that has not ended makes no progress, or "". lost is why its driver
// cannot decide.
func (r Rollout) Paused(lost string) string {
	_, reason := r.paused(lost)
	return reason
}

func (r Rollout) paused(lost string) (code, reason string) {
	switch p := r.Current(); {
	case p.State.Ended():
		// A rollout that has ended is never paused.
	case p.halted(r.Order) && lost != "":
		return p.HaltCode, p.Halt + "; " + lost
	case lost != "":
		return codeNoDriver, lost
	case p.halted(r.Order):
		return p.HaltCode, p.Halt
	case r.Order.Action == api.RolloutPause && p.State == api.RolloutRunning:
		return codeOperator, "paused on " + r.Order.By
	}
	return "", ""
}

// halted reports whether the driver has paused the rollout, and no newer order has ended that.
func (p Progress) halted(o Order) bool { return p.Halt != "" && p.Seq == o.Seq }

func (r Rollout) needsApproval() bool {
	p := r.Current()
	return p.halted(r.Order) && slices.Contains(p.Holds, holdApproval)
}

// watchEnds returns the end of the present watch, or zero without one.
func (r Rollout) watchEnds() time.Time {
	p := r.Current()
	if p.State != api.RolloutRunning || p.Seq != r.Order.Seq { // an order that the driver has not seen may end it
		return time.Time{}
	}
	return p.WatchEnds
}

// notices returns the warnings of the drains and installs of members.
func (r Rollout) notices(members []Member) (list []string) {
	more := 0
	for _, m := range members {
		switch text := r.Report(m.Name).Notice; {
		case text == "":
			// The member has no warning.
		case len(list) == maxErrors:
			more++
		default:
			list = append(list, m.Name+": "+text)
		}
	}
	if more > 0 {
		list = append(list, "further members have warnings, too; see their logs")
	}
	return list
}

// Status describes a rollout for clients. members are those of the plan and those that have joined
// since. lost is why the driver cannot decide, or "".
func (r Rollout) Status(members []Member, lost string) api.Rollout {
	plan := r.Plan
	p := r.Current()
	s := api.Rollout{
		ID:             plan.ID,
		Key:            plan.Key,
		State:          p.State,
		Reason:         cmp.Or(p.Cause, p.Waits),
		Driver:         r.Driver(),
		Version:        plan.Version,
		Options:        plan.StatedOptions(),
		MaxUnavailable: plan.Limit,
		Undoes:         plan.Undoes,
		Wave:           p.Wave,
		Waves:          max(plan.lastWave(members), p.Wave),
		Started:        plan.Started,
		Ended:          p.Ended,
		Warnings:       extend(plan.Warnings, p.Warnings...),
		StartedOn:      plan.Starter,
		StartedBy:      plan.Caller,
		Services:       slices.Sorted(maps.Keys(plan.Servers)),
		Blamed:         p.Blamed,
		Untested:       p.Untested || plan.Uncounted,
		Uncounted:      plan.Uncounted,
		FailedShare:    p.FailedShare,
		Builds:         string(p.Builds),
	}
	s.Warnings = extend(s.Warnings, r.notices(members)...)
	s.Overridden = plan.Overridden.Union(p.Overridden).Union(r.overriddenByMembers()).Describe()
	hadValue := plan.Created != 0
	if hadValue {
		s.StableVersion = plan.Base
	}
	if hadValue && plan.Kind().Deploys() {
		s.Health = plan.Start.Health // before the first release, it is normal that nothing works
	}

	code, paused := r.paused(lost)
	switch {
	case paused != "":
		s.State = api.RolloutPaused
		s.Code = code
		s.Reason = paused
		r.showEndOfMigrations(&s, lost)
		s.NeedsApproval = r.needsApproval()
		s.NoDriver = r.Paused("") == "" // the loss of the driver is the only cause
		if p.State == api.RolloutRunning && hadValue {
			s.Repaired = r.repaired(p, members)
		}
	case p.State.Ended():
		s.Reason = p.Cause
	case p.State == api.RolloutRunning && r.Order.Action == api.RolloutAbort:
		// Show an abort at once, although the driver has not yet acted on it.
		s.State = api.RolloutRollingBack
		s.Reason = "aborted on " + r.Order.By
	case p.Cause == "":
		// The rollout runs, and may wait for something.
		s.Code = p.WaitsCode
		s.WatchEnds = r.watchEnds()
	}

	r.addMembers(&s, p, members)
	return s
}

// addMembers adds the members and their counts to a status. Members that the plan has skipped come
// first, and are not counted.
func (r Rollout) addMembers(s *api.Rollout, p Progress, members []Member) {
	plan := r.Plan
	notes := map[string]string{} // of each member that has a wave
	for _, m := range plan.Members {
		if m.Wave > 0 {
			notes[m.Name] = m.Note
		}
	}

	listed := map[string]bool{}
	for _, m := range members {
		status := r.memberStatus(p, m, notes[m.Name])
		if _, planned := notes[m.Name]; !planned && status.Phase == api.PhaseSkipped {
			continue // it came late, and has not taken part
		}
		listed[m.Name] = true
		s.Members = append(s.Members, status)
		s.Updated += count(status.Phase == api.PhaseUpdated)
		s.Unchanged += count(status.Phase == api.PhaseUnchanged)
	}
	s.Total = len(s.Members)
	if p.State == api.RolloutPromoted && plan.Kind().Restores() {
		addFailures(s)
	}

	var skipped []api.RolloutMember
	for _, m := range plan.Members {
		if !listed[m.Name] {
			skipped = append(skipped, api.RolloutMember{Name: m.Name, Phase: api.PhaseSkipped, Note: m.Note})
		}
	}
	s.Members = append(skipped, s.Members...)
}

// memberStatus describes one member for clients. It shows planNote, the member's note in the plan,
// unless there is something to say about the member's present state.
func (r Rollout) memberStatus(p Progress, m Member, planNote string) api.RolloutMember {
	report := r.Report(m.Name)
	shown := r.shownResult(p, m, report)
	s := api.RolloutMember{
		Name:  m.Name,
		Wave:  m.Wave,
		Phase: shown.Phase,
		Note:  cmp.Or(r.stateNote(p, m, report, shown), planNote),
		Error: shown.Error,
	}

	// The report says what the member waits for in report.Phase. That text would not fit another phase.
	if m.Up && report.Changing() && shown.Phase == report.Phase {
		s.Waits = report.Waits
		s.Code = report.WaitsCode
	}
	if m.Up && report.holdsMigration() && !p.State.Ended() {
		s.Waits = "a one-shot still runs"
		s.Code = HoldMigration
	}
	return s
}

// shownResult returns the phase and the error that clients see for a member.
func (r Rollout) shownResult(p Progress, m Member, report Report) Result {
	if final, ok := p.finalResult(m.Name, report); ok {
		return final
	}

	result := r.result(report, m, p.State)
	if result.Phase != api.PhaseWaiting {
		return result
	}

	// According to its report, the member has not begun its update.
	switch {
	case p.State.Ended():
		result.Phase = api.PhaseSkipped
	case slices.Contains(p.Admit, m.Name):
		// The driver has told it to begin, and its first report has not arrived yet.
		result.Phase = api.PhaseDraining
	case !m.Up:
		result.Phase = api.PhaseSkipped
	}
	return result
}

// finalResult returns the result that the driver recorded for a member when the rollout ended. ok
// means that it exists, and must be shown instead of the member's report: a later rollout has
// replaced the report, its last change has not arrived yet, or it may have changed since the promotion.
func (p Progress) finalResult(member string, report Report) (final Result, ok bool) {
	final, recorded := p.Results[member]
	reportReplaced := report.Phase == api.PhaseWaiting // a missing report has this phase
	hasReturned := final.Phase == api.PhaseReturned || final.Phase == api.PhaseWithdrawn
	reportLate := hasReturned && report.Phase != api.PhaseReturned
	return final, recorded && (reportReplaced || reportLate || p.State == api.RolloutPromoted)
}

// stateNote explains to the operator what is unusual about a member's state, or returns "".
func (r Rollout) stateNote(p Progress, m Member, report Report, shown Result) string {
	switch {
	case !m.Up && report.Busy() && !r.Overwritten():
		return "does not answer, and may still have the candidate"
	case !m.Up && !p.State.Ended():
		return "is down"
	case shown.Phase == api.PhaseLeft:
		return "has left or was stopped after its change, so it has not tested the candidate"
	case shown.Phase == api.PhaseWithdrawn:
		return "its handlers ran as for a deletion, so it may still run the candidate"
	case shown.Phase == api.PhaseUnchanged:
		return "has no handler or template for the key"
	case report.Unhealthy:
		return "was critical before, and still is"
	}
	return ""
}
