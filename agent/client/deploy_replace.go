package client

import (
	"context"
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/install/protocol"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// checkReplaceable returns an error if the unfinished deploy of another release must not be aborted.
// With Force, each deploy may be aborted.
func (d *deploy) checkReplaceable(ctx context.Context, other api.Deploy) error {
	if d.Options.Force {
		return nil
	}

	if other.Undoes != "" && other.State != api.RolloutRollingBack {
		return fmt.Errorf("an undo to %s has not ended; wait for it, or use -force to abort it", idOf(other))
	}
	if other.Code == protocol.WaitMigration {
		return fmt.Errorf("the paused deploy of %s may still run a migration; "+
			"finish it with 'gossip rollout resume %s', or use -force to stop it", idOf(other), other.ID)
	}
	// The paused release has made broken hosts work again, and an abort would undo that. A pause
	// for an approval, or after the loss of the driving agent, does not prevent the abort.
	pausedByFault := !other.NeedsApproval && !other.NoDriver
	if len(other.Repaired) > 0 && pausedByFault {
		return fmt.Errorf("the paused deploy of %s has repaired %s, and its rollback would bring the fault back; "+
			"to avoid that, repair each failed host or stop its agent, run 'gossip rollout resume %s', and deploy again; "+
			"or use -force to abort it", idOf(other), phrase.Some(other.Repaired), other.ID)
	}

	// Only the full status has the members, and so shows whether a rollback has failed on one.
	return d.withClient(ctx, func(c *Client) error {
		r, err := c.RolloutStatus(ctx, api.RolloutStatusRequest{ID: other.ID})
		if err != nil {
			return err
		}
		return d.checkRollback(idOf(other), r)
	})
}

// replace gets another deploy out of the way: it aborts that deploy unless it is rolling back
// already, and waits for the rollback. nil means that the caller should read the status again.
func (d *deploy) replace(ctx context.Context, other api.Deploy) error {
	if other.State == api.RolloutRollingBack {
		d.note("waiting for the rollback of %s", idOf(other))
	} else {
		if err := d.checkReplaceable(ctx, other); err != nil {
			return err
		}
		d.note("aborting the deploy of %s, which has not ended", idOf(other))
		if err := d.control(ctx, api.RolloutControlRequest{ID: other.ID, Action: api.RolloutAbort}); err != nil {
			return err
		}
	}

	r, err := d.follow(ctx, other)
	if err != nil {
		return err
	}
	if !d.Options.Force {
		if err := d.checkRollback(idOf(other), r); err != nil {
			return err
		}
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
	d.note("the driver %s is lost; taking over", r.Driver)
	return d.control(ctx, api.RolloutControlRequest{ID: r.ID, Action: api.RolloutResume, Revision: r.Revision})
}
