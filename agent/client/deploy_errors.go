package client

import (
	"cmp"
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// failure describes a rollout that has stopped without a promotion. The cause is last, because it can
// be the output of a program.
func (d *deploy) failure(r api.Rollout) error {
	what := "the deploy of " + d.Release
	switch {
	case r.NeedsApproval:
		return fmt.Errorf("%s has passed wave %d, and %w; run 'gossip rollout resume %s' or 'gossip rollout abort %[4]s'",
			what, r.Wave, ErrNeedsApproval, r.ID)
	case r.State == api.RolloutPaused:
		return fmt.Errorf("%s is paused until 'gossip rollout resume %s' or 'gossip rollout abort %[2]s': %s", what, r.ID, r.Reason)
	case r.State != api.RolloutRolledBack:
		return fmt.Errorf("%s has failed: %s", what, r.Reason)
	}
	var stuck []string
	for _, m := range r.Members {
		if m.Phase != api.PhaseReturned && m.Phase != api.PhaseSkipped {
			stuck = append(stuck, m.Name)
		}
	}
	state := d.Service + " keeps " + d.status.Release
	switch {
	case r.StableVersion == 0 && len(stuck) > 0:
		state = "without an earlier release, " + phrase.Some(stuck) + " may still run it"
	case r.StableVersion == 0:
		state = d.Service + " has no release"
	case len(stuck) > 0:
		state = fmt.Sprintf("%s did not return to %s (see 'gossip deploy %s')", phrase.Some(stuck), d.status.Release, d.Service)
	}
	return fmt.Errorf("%s has failed, and %s: %s", what, state, r.Reason)
}

func (d *deploy) overtakenError() error {
	newer := d.status.Release
	if other := d.status.Unfinished(); d.overtaken() {
		newer = d.status.Requested
	} else if other != nil {
		newer = other.Release
	}
	return fmt.Errorf("the deploy of %s was replaced by a newer one, of %s", d.Release, cmp.Or(newer, "no release"))
}

// uncleanRollback returns an error if a host has failed to return from another release.
func (d *deploy) uncleanRollback(other string, r api.Rollout) error {
	for _, m := range r.Members {
		if m.Phase == api.PhaseReturnFailed {
			return fmt.Errorf("%s was not deployed, because the rollback of %s has failed on %s (use -force to deploy anyway): %s",
				d.Release, other, m.Name, m.Error)
		}
	}
	return nil
}
