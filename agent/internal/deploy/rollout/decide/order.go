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
	onHold := p.State == api.RolloutRunning && p.halted(r.Order) && len(p.Holds) > 0
	return onHold && !r.needsApproval() && r.Order.Action != api.RolloutPause
}

// NextOrder returns the order that results from an action of an operator. by is the agent that has
// received the request. To resume a rollback continues the rollback.
func (r Rollout) NextOrder(action, by string, members []Member) Order {
	o := r.Order
	o.Driver = r.Driver()

	// An order stores only the actions pause, resume and abort.
	switch action {
	case api.RolloutSkipWatch:
		o.Skips = r.watchEnds()
		return o
	case api.RolloutRetry:
		// A retry is stored as a resume, but overrides nothing: the same cause can pause the rollout again.
		o.Action = api.RolloutResume
		o.By = by
		o.Attempt++
		return o
	case api.RolloutApprove:
		action = api.RolloutResume
	case api.RolloutAbort:
		o.AwaitMigrations = false
	}

	// An abort is final.
	if o.Action != api.RolloutAbort {
		o.Action = action
		o.By = by
	}
	if action == api.RolloutPause {
		return o
	}

	if o.Action == api.RolloutResume {
		p := r.Current()
		// A resume overrides the causes of the pause (Holds), so that they do not pause the rollout
		// again. If the driver has not yet seen the previous order (Seq), those causes are outdated.
		if p.Seq == o.Seq {
			o.Overrides = extend(o.Overrides, p.Holds...)
		}
		if p.State == api.RolloutRunning {
			o.Attempt++
		}
	}

	// Continue without the members that are down, or whose rollback has failed.
	o.Excused = nil
	for _, m := range members {
		if !m.Up || r.Report(m.Name).Phase == api.PhaseReturnFailed {
			o.Excused = append(o.Excused, m.Name)
		}
	}
	return o
}

// Precedes reports whether other, a rollout of another key, must wait for r. If both changed the
// same service on the same members, each would take the other's restarts for failures, and together
// they would exceed their limits. earlier means that r was started first.
func (r Rollout) Precedes(other Rollout, earlier bool) bool {
	// The two conflict only if they share a service and a member. No service means all services.
	a := r.Plan.Options.Service
	b := other.Plan.Options.Service
	if a != b && a != "" && b != "" {
		return false
	}

	own := map[string]bool{} // the members that r changes; skipped members have the wave 0
	for _, m := range r.Plan.Members {
		own[m.Name] = m.Wave > 0
	}
	if !slices.ContainsFunc(other.Plan.Members, func(m Planned) bool { return m.Wave > 0 && own[m.Name] }) {
		return false
	}

	// A rollout that has admitted a member goes first.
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
