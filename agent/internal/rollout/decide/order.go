package decide

import (
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
)

// Allows returns why an action of an operator is not possible now, or nil.
func (r Rollout) Allows(action string) error {
	switch state := r.Current().State; {
	case state.Ended():
		return fmt.Errorf("the rollout of %q has ended: it is %s", r.Plan.Key, state)
	case action == api.RolloutPause && (state == api.RolloutRollingBack || r.Order.Action == api.RolloutAbort):
		return fmt.Errorf("the rollout of %q is rolling back, which cannot be paused", r.Plan.Key)
	case action == api.RolloutApprove && !r.needsApproval():
		return fmt.Errorf("the rollout of %q does not wait for approval; nothing was changed", r.Plan.Key)
	case action == api.RolloutRetry && !r.retryable():
		return fmt.Errorf("the rollout of %q is not paused to protect traffic; nothing was changed", r.Plan.Key)
	case action == api.RolloutSkipWatch && r.watchEnds().IsZero():
		return fmt.Errorf("the rollout of %q has no watch that can be skipped now; nothing was changed", r.Plan.Key)
	}
	return nil
}

// retryable reports whether the rollout is paused only for holds that can end without an operator.
func (r Rollout) retryable() bool {
	p := r.Current()
	return p.State == api.RolloutRunning && p.halted(r.Order) && len(p.Holds) > 0 && !r.needsApproval() && r.Order.Action != api.RolloutPause
}

// NextOrder returns the order for a request that the agent by has received. To resume a rollback
// continues the rollback.
func (r Rollout) NextOrder(action, by string, members []Member) Order {
	o := r.Order
	o.Driver = r.Driver()
	switch action { // agents of earlier releases know only the other actions
	case api.RolloutSkipWatch:
		o.Skips = r.watchEnds()
		return o
	case api.RolloutRetry:
		o.Action = api.RolloutResume
		o.By = by
		o.Attempt = o.Attempt + 1
		return o
	case api.RolloutApprove:
		action = api.RolloutResume
	}
	if o.Action != api.RolloutAbort {
		o.Action = action
		o.By = by
	}
	if action == api.RolloutPause {
		return o
	}
	if p := r.Current(); o.Action == api.RolloutResume && p.Seq == o.Seq {
		o.Overrides = extend(o.Overrides, p.Holds...)
	}
	o.Attempt += count(o.Action == api.RolloutResume && r.Current().State == api.RolloutRunning)
	o.Excused = nil
	for _, m := range members {
		if !m.Up || r.Report(m.Name).Phase == api.PhaseReturnFailed {
			o.Excused = append(o.Excused, m.Name)
		}
	}
	return o
}

// Precedes reports whether the rollout of another key must wait for this one. Their gates would take
// each other's restarts for failures, and together they would exceed their limits.
func (r Rollout) Precedes(other Rollout, earlier bool) bool {
	a := r.Plan.Options.Service
	b := other.Plan.Options.Service
	if a != b && a != "" && b != "" {
		return false
	}
	own := map[string]bool{}
	for _, m := range r.Plan.Members {
		own[m.Name] = m.Wave > 0
	}
	if !slices.ContainsFunc(other.Plan.Members, func(m Planned) bool { return m.Wave > 0 && own[m.Name] }) {
		return false
	}
	if r.Begun() != other.Begun() {
		return r.Begun()
	}
	return earlier
}

// Begun reports whether a member was admitted.
func (r Rollout) Begun() bool {
	for _, report := range r.Reports {
		if report.ID == r.Plan.ID {
			return true
		}
	}
	return len(r.Current().Admit) > 0
}
