package client

import (
	"cmp"
	"context"
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
)

// undo starts a rollout of the previous release, and waits for its result. A dry run only plans it.
// The agent chooses the release, so d.id is known only after the start.
// internal/deploy/rollout/undo.go chooses the release, and has its tests beside it.
func (d *deploy) undo(ctx context.Context) error {
	if len(d.status.Deploys) == 0 {
		return fmt.Errorf("no deploy of %s is known, so there is nothing to undo", d.Service)
	}

	err := d.withClient(ctx, func(c *Client) error {
		r, err := c.RolloutUndo(ctx, api.RolloutUndoRequest{
			Key:      d.key,
			ID:       d.UndoID,
			Force:    d.Options.Force,
			DryRun:   d.DryRun,
			SudoUser: d.SudoUser,
		})
		if err != nil {
			return err
		}
		d.ownRollout = &r
		d.id, err = d.releaseOf(ctx, c, r)
		return err
	})
	if err != nil || d.DryRun {
		return err
	}

	return d.finish(ctx)
}

// releaseOf returns the release that an undo installs, which is its candidate. A dry run has no ID
// and no candidate, so the release is then the old stable value of the rollout that it undoes.
func (d *deploy) releaseOf(ctx context.Context, c *Client, undo api.Rollout) (bundle.ID, error) {
	r, err := c.RolloutStatus(ctx, api.RolloutStatusRequest{ID: cmp.Or(undo.ID, undo.Undoes), Values: true})
	switch {
	case err != nil || r.Values == nil:
		return bundle.ID{}, err
	case undo.ID == "":
		return bundle.IDOf(r.Values.Stable), nil
	}
	return bundle.IDOf(r.Values.Candidate), nil
}
