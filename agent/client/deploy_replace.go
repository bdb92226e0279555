package client

import (
	"context"
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// checkReplaceable returns an error if the unfinished deploy of another release must not be aborted.
// With Force, each deploy may be aborted, and it returns the guards that an abort would override.
// other must have its members.
func (d *deploy) checkReplaceable(other api.Deploy) (overridden force.Set, _ error) {
	if other.Undoes != "" && other.State != api.RolloutRollingBack {
		if !d.Options.Force {
			return "", fmt.Errorf("an undo to %s has not ended; wait for it, or use -force to abort it", idOf(other))
		}
		overridden = overridden.With(force.UnfinishedUndo)
	}

	// The paused release has made broken hosts work again, and an abort would undo that. A pause
	// for an approval, or after the loss of the driving agent, does not prevent the abort.
	pausedByFault := !other.NeedsApproval && !other.NoDriver
	if len(other.Repaired) > 0 && pausedByFault {
		if !d.Options.Force {
			return "", fmt.Errorf("the paused deploy of %s has repaired %s, and its rollback would bring the fault back; "+
				"to avoid that, repair each failed host or stop its agent, run %s, and deploy again; "+
				"or use -force to abort it", idOf(other), phrase.Some(other.Repaired),
				d.command("gossip rollout resume", other.ID))
		}
		overridden = overridden.With(force.PausedFix)
	}

	if err := d.checkRollback(idOf(other), other.Rollout); err != nil {
		if !d.Options.Force {
			return "", err
		}
		overridden = overridden.With(force.FailedRollback)
	}

	// Without Force, a migration only delays the abort.
	if d.Options.Force && migrates(other.Rollout) {
		overridden = overridden.With(force.Migration)
	}
	return overridden, nil
}

// withMembers reads a deploy again, because the status of a service lacks the members. With Force,
// they only serve to name guards, so an error is ignored.
func (d *deploy) withMembers(ctx context.Context, other api.Deploy) (api.Deploy, error) {
	err := d.withClient(ctx, func(c *Client) error {
		r, err := c.RolloutStatus(ctx, api.RolloutStatusRequest{ID: other.ID})
		if err == nil {
			other.Rollout = r
		}
		return err
	})
	if d.Options.Force {
		return other, nil
	}
	return other, err
}

// planReplacement returns the refusal that replace would give. In a dry run, it also reports what
// replace would do.
func (d *deploy) planReplacement(ctx context.Context, other api.Deploy) error {
	other, err := d.withMembers(ctx, other)
	if err != nil {
		return err
	}
	overridden, err := d.checkReplaceable(other)
	if err != nil || !d.DryRun {
		return err
	}

	d.overridden = overridden
	d.note("the deploy of %s has not ended, and would be aborted", idOf(other))
	if migrates(other.Rollout) && !d.Options.Force {
		d.note("its migration would first get up to %v to end", d.timeout())
	}
	return nil
}

// replace gets another deploy out of the way: it aborts that deploy unless it is rolling back
// already, and waits for the rollback. nil means that the caller should read the status again.
// So the last deploy wins; simulation/clusters/rollouts/deploy_replace_test.go tests that.
func (d *deploy) replace(ctx context.Context, other api.Deploy) error {
	other, err := d.withMembers(ctx, other)
	if err != nil {
		return err
	}

	mayAwaitMigration := true
	rollsBack := other.State == api.RolloutRollingBack || other.State == api.RolloutRolledBack
	if rollsBack && !migrates(other.Rollout) {
		d.note("waiting for the rollback of %s", idOf(other))
	} else {
		overridden, err := d.checkReplaceable(other)
		if err != nil {
			return err
		}
		if migrates(other.Rollout) && !d.Options.Force {
			return d.awaitMigration(ctx, other)
		}

		d.note("aborting the deploy of %s, which has not ended", idOf(other))
		abort := api.RolloutControlRequest{ID: other.ID, Action: api.RolloutAbort, AwaitMigrations: !d.Options.Force}
		if err := d.control(ctx, abort); err != nil {
			return err
		}
		d.overridden = d.overridden.Union(overridden)
		mayAwaitMigration = abort.AwaitMigrations
	}
	return d.awaitRollback(ctx, other, mayAwaitMigration)
}

// awaitRollback follows the rollback of another deploy. If that may wait for a migration, it returns
// nil as soon as one shows, so that the rules of replace apply to it.
func (d *deploy) awaitRollback(ctx context.Context, other api.Deploy, mayAwaitMigration bool) error {
	following, stop := context.WithCancel(ctx)
	defer stop()
	r, err := FollowRollout(following, d.cfg, other.ID, func(r api.Rollout) {
		other.Rollout = r
		if d.Progress != nil {
			d.Progress(other)
		}
		if mayAwaitMigration && migrates(r) {
			stop()
		}
	})
	if following.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		return err
	}

	if err := d.checkRollback(idOf(other), r); err != nil {
		if !d.Options.Force {
			return err
		}
		d.overridden = d.overridden.With(force.FailedRollback)
	}
	if r.State.Ended() {
		return nil
	}

	// The rollback is paused, as after the loss of its driver.
	if again := d.awaitRetry(ctx); again {
		return nil
	}
	return fmt.Errorf("%s was not deployed, because the rollback of %s is paused: %s", d.id, idOf(other), r.Reason)
}

// adopt makes the rollout of an earlier call that of this deploy. If the rollout is paused, and not
// for an approval, the agent is asked to test the cause again, because it may have ended.
func (d *deploy) adopt(ctx context.Context, other api.Deploy) {
	d.id = idOf(other)
	d.ownRollout = &other.Rollout
	d.note("the deploy of %s has not ended; following it", d.id)
	if other.State != api.RolloutPaused || other.NeedsApproval {
		return
	}

	// If the agent refuses, finish reports the pause.
	err := d.control(ctx, api.RolloutControlRequest{ID: other.ID, Action: api.RolloutRetry})
	if err == nil {
		d.note("testing the cause of its pause again")
	}
}

// repeatsPaused reports whether a paused rollout is the undo or the restart that this call asks for.
// It is always false in a dry run, and with Force.
func (d *deploy) repeatsPaused(other *api.Deploy) bool {
	if other == nil || other.State != api.RolloutPaused || d.DryRun || d.Options.Force {
		return false
	}

	sameRestart := d.Options.Restart && other.Options.Restart
	bothUndo := d.Undo && other.Undoes != ""
	sameUndo := bothUndo && (d.UndoID == "" || d.UndoID == other.Undoes)
	return sameRestart || sameUndo
}

// takeOver makes this agent the driver, by resuming the rollout. It names the revision, so that the
// resume cannot approve a wave that has just ended.
func (d *deploy) takeOver(ctx context.Context, r api.Rollout) error {
	d.note("the coordinator %s is lost; taking over", r.Driver)
	return d.control(ctx, api.RolloutControlRequest{ID: r.ID, Action: api.RolloutResume, Revision: r.Revision})
}
