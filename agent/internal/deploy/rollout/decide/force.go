package decide

import (
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
)

// This file finds the guards that -force has overridden. No rule is repeated for that: the driver
// decides each step again with one guard in effect, and looks whether the step is still the same.

// driverGuards has the guard for each kind of hold that the driver decides about.
var driverGuards = map[string]force.Guard{
	HoldLast:      force.LastInstance,
	holdLeft:      force.MembersLeft,
	holdBroken:    force.MembersBroken,
	holdBystander: force.OtherServices,
	holdRequests:  force.FewRequests,
	holdErrors:    force.UndoErrors,
}

// Decide returns the next step of a rollout. It changes only the timers.
func (d *Driver) Decide(r Rollout, c Cluster) Decision {
	next := d.decide(r, c)

	advances := next.Progress.State == api.RolloutRunning && len(next.Confirm) > 0
	if r.Plan.Options.Force && advances {
		next.Progress.Overridden = next.Progress.Overridden.Union(guardsAgainst(next, *d, r, c))
	}
	return next
}

// guardsAgainst returns the guards that would have prevented a forced step. r and c are the inputs
// of that step, and timers is the driver after it.
func guardsAgainst(forced Decision, timers Driver, r Rollout, c Cluster) (guards force.Set) {
	if c.BlockedUnlessForced {
		guards = guards.With(force.PausedRollout)
	}

	for hold, guard := range driverGuards {
		if hold == HoldLast && r.showsEndedDrain(c) {
			continue
		}

		r.enforced = hold
		trial := timers
		guarded := trial.decide(r, c)
		sameStep := guarded.Progress.State == forced.Progress.State &&
			guarded.Promote == forced.Promote &&
			slices.Equal(guarded.Confirm, forced.Confirm)
		if !sameStep {
			guards = guards.With(guard)
		}
	}
	return guards
}

// showsEndedDrain reports whether the view still has the drain of a member that has reported its
// update. The next member then only seems to be the last that serves.
func (r Rollout) showsEndedDrain(c Cluster) bool {
	seemsDrained := func(m Member) bool {
		return m.Up && len(m.Serves) == 0 && r.Report(m.Name).Phase == api.PhaseUpdated
	}
	anyUpdating := slices.ContainsFunc(r.Plan.staggered(), func(name string) bool { return c.Updating[name] > 0 })
	return anyUpdating && slices.ContainsFunc(c.Members, seemsDrained)
}

// overriddenByMembers returns the guards that the members and their installers have reported.
func (r Rollout) overriddenByMembers() (guards force.Set) {
	for name := range r.Reports {
		guards = guards.Union(r.Report(name).Overridden)
	}
	return guards
}
