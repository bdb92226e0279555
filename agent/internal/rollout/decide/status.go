package decide

import (
	"cmp"
	"slices"

	"github.com/gossip/gossip/agent/api"
)

func (r Report) result(state api.RolloutState) Result {
	if state == api.RolloutPromoted && r.Touched && r.Error == "" {
		return Result{Phase: api.PhaseUpdated} // it has returned to the stable value, which is the candidate
	}
	text := r.Error
	if r.ReturnError != "" {
		if text != "" {
			text += "; "
		}
		text += "with the stable value: " + r.ReturnError
	}
	return Result{r.Phase, text}
}

// Paused returns why a rollout that has not ended makes no progress, or "". lost is why its driver
// cannot decide.
func (r Rollout) Paused(lost string) string {
	switch p := r.Current(); {
	case p.State.Ended():
		return ""
	case lost != "":
		return lost
	case p.Halt != "" && p.Seq == r.Order.Seq:
		return p.Halt
	case r.Order.Action == api.RolloutPause && p.State == api.RolloutRunning:
		return "paused on " + r.Order.By
	}
	return ""
}

// Status describes a rollout. members are as in Cluster, and lost is as for Paused.
func (r Rollout) Status(members []Member, lost string) api.Rollout {
	plan, p := r.Plan, r.Current()
	s := api.Rollout{
		ID: plan.ID, Key: plan.Key, State: p.State, Reason: cmp.Or(p.Cause, p.Waits), Driver: r.Driver(),
		Version: plan.Version, Options: plan.Options, MaxUnavailable: plan.Limit,
		Wave: p.Wave, Waves: plan.Waves, Started: plan.Started, Ended: p.Ended, Warnings: plan.Warnings,
	}
	if plan.Created != 0 {
		s.StableVersion = plan.Base
	}
	switch paused := r.Paused(lost); {
	case paused != "":
		s.State, s.Reason = api.RolloutPaused, paused
	case p.State.Ended():
		s.Reason = p.Cause
	case p.State == api.RolloutRunning && r.Order.Action == api.RolloutAbort:
		s.State, s.Reason = api.RolloutRollingBack, "aborted on "+r.Order.By
	}
	notes, listed := map[string]string{}, map[string]bool{}
	for _, m := range plan.Members {
		if m.Wave > 0 {
			notes[m.Name] = m.Note
		}
	}
	for _, m := range members {
		status := r.memberStatus(p, m, notes[m.Name])
		if _, planned := notes[m.Name]; !planned && status.Phase == api.PhaseSkipped {
			continue
		}
		listed[m.Name] = true
		s.Members = append(s.Members, status)
		s.Updated += count(status.Phase == api.PhaseUpdated)
	}
	s.Total = len(s.Members)
	var skipped []api.RolloutMember
	for _, m := range plan.Members {
		if !listed[m.Name] {
			skipped = append(skipped, api.RolloutMember{Name: m.Name, Phase: api.PhaseSkipped, Note: m.Note})
		}
	}
	s.Members = append(skipped, s.Members...)
	return s
}

func (r Rollout) memberStatus(p Progress, m Member, note string) api.RolloutMember {
	report := r.Report(m.Name)
	result := report.result(p.State)
	last, recorded := p.Results[m.Name]
	switch {
	case recorded && (report.Phase == api.PhaseWaiting || p.State == api.RolloutPromoted):
		result = last
	case report.Phase != api.PhaseWaiting:
	case slices.Contains(p.Admit, m.Name) && !p.State.Ended():
		result.Phase = api.PhaseDraining
	case !m.Up || p.State.Ended():
		result.Phase = api.PhaseSkipped
	}
	s := api.RolloutMember{Name: m.Name, Wave: m.Wave, Phase: result.Phase, Note: note, Error: result.Error}
	switch {
	case !m.Up && report.Busy() && !r.Overwritten():
		s.Note = "does not answer, and may still have the candidate"
	case !m.Up && !p.State.Ended():
		s.Note = "is down"
	case report.Unhealthy:
		s.Note = "was critical before, and still is"
	}
	return s
}
