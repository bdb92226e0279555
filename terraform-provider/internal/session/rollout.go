package session

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/terraform-plugin-log/tflog"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// StartRollout is like WriteEntry, but changes the entry by a rollout, which it returns. If a
// rollout of this value runs or was promoted, it returns that one: an earlier run may have ended
// before its rollout. If the entry already has the value, the result is promoted and has no ID.
func (a *Agent) StartRollout(ctx context.Context, write api.KVWrite, options api.RolloutOptions) (r api.Rollout, err error) {
	readErr := a.takeEntry(ctx, write, func(write api.KVWrite) bool {
		op := fmt.Sprintf("start a rollout of the entry %q", write.Key)
		err = a.read(ctx, op, func(ctx context.Context, c *client.Client) (err error) {
			r, err = startRollout(ctx, c, write, options)
			return err
		})
		return true // after a failure, the members still need the stable value
	})
	return r, cmp.Or(readErr, err)
}

// startRollout starts a rollout of write.Value, unless one runs or the entry has the value already.
// So it is safe to repeat.
func startRollout(ctx context.Context, c *client.Client, write api.KVWrite, options api.RolloutOptions) (api.Rollout, error) {
	list, err := c.RolloutList(ctx, write.Key)
	if err != nil {
		return api.Rollout{}, err
	}

	// If a rollout of this value runs already, return that one.
	if i := slices.IndexFunc(list, unfinished); i >= 0 {
		r, err := c.RolloutStatus(ctx, api.RolloutStatusRequest{ID: list[i].ID, Values: true})
		if err != nil {
			return r, err
		}
		if r.Values != nil && bytes.Equal(r.Values.Candidate, write.Value) {
			return r, nil
		}
	}

	stable, exists, err := c.KVGetStable(ctx, write.Key)
	if err != nil {
		return api.Rollout{}, err
	}
	hasValue := exists && bytes.Equal(stable.Value, write.Value)

	// If the entry does not have the expected version, write.If, something has changed it. That is
	// a conflict, unless the change was a successful rollout of this very value, such as one that
	// an earlier apply has started.
	otherVersion := write.If != nil && *write.If != stable.Version
	alreadyPromoted := hasValue &&
		slices.ContainsFunc(list, func(r api.Rollout) bool { return r.Version == stable.Version })
	if otherVersion && !alreadyPromoted {
		return api.Rollout{}, finalError{&EntryConflictError{Key: write.Key, Want: *write.If, Have: stable}}
	}

	if hasValue && !slices.ContainsFunc(list, unfinished) { // there is nothing to roll out
		return api.Rollout{Key: write.Key, State: api.RolloutPromoted, Version: stable.Version}, nil
	}

	return c.RolloutStart(ctx, api.RolloutStartRequest{
		Key:     write.Key,
		Value:   write.Value,
		Flags:   write.Flags,
		Options: options,
		If:      write.If,
	})
}

func unfinished(r api.Rollout) bool { return !r.State.Ended() }

// approvalPoll is the pause between two requests while a rollout waits for approval.
const approvalPoll = 500 * time.Millisecond

// FollowRollout waits until a result of StartRollout has ended, or is paused for another reason than
// an approval. It returns the last known state, also with an error. The rollout continues when ctx ends.
func (a *Agent) FollowRollout(ctx context.Context, r api.Rollout) (api.Rollout, error) {
	addrs, _ := a.addrs()
	for r.ID != "" { // without an ID, the entry had the value already
		_, err := client.FollowRollout(ctx, a.clientConfig(addrs[0]), r.ID, func(now api.Rollout) {
			if now.Revision != r.Revision {
				logRollout(ctx, now)
			}
			r = now
		})
		if err != nil || !r.NeedsApproval {
			return r, err
		}

		select {
		case <-time.After(approvalPoll):
		case <-ctx.Done():
			return r, ctx.Err()
		}
	}
	return r, nil
}

// logRollout logs the progress of a rollout. It omits the reason, in which a handler can quote a
// secret.
func logRollout(ctx context.Context, r api.Rollout) {
	tflog.Info(ctx, "rollout", map[string]any{
		"key":     r.Key,
		"id":      r.ID,
		"state":   r.State,
		"code":    r.Code,
		"wave":    r.Wave,
		"updated": r.Updated,
		"total":   r.Total,
	})
}

// AbortRollout makes the members of a rollout return, unless it has ended. It does not wait.
func (a *Agent) AbortRollout(ctx context.Context, r api.Rollout) error {
	op := fmt.Sprintf("abort the rollout of the entry %q", r.Key)
	return a.read(ctx, op, func(ctx context.Context, c *client.Client) error {
		now, err := c.RolloutStatus(ctx, api.RolloutStatusRequest{ID: r.ID})
		if err == nil && !now.State.Ended() && now.State != api.RolloutRollingBack {
			_, err = c.RolloutControl(ctx, api.RolloutControlRequest{
				Key:             r.Key,
				ID:              r.ID,
				Action:          api.RolloutAbort,
				AwaitMigrations: true, // the key can be that of a deploy
			})
		}
		return err
	})
}

// RollsOut reports whether a value is the candidate of a rollout.
func (a *Agent) RollsOut(ctx context.Context, id string, value []byte) (same bool, err error) {
	err = a.read(ctx, "read the rollout "+id, func(ctx context.Context, c *client.Client) error {
		r, err := c.RolloutStatus(ctx, api.RolloutStatusRequest{ID: id, Values: true})
		same = r.Values != nil && bytes.Equal(r.Values.Candidate, value)
		return err
	})
	return same, err
}

// UnfinishedRollouts returns the rollouts of a key that have not ended.
func (a *Agent) UnfinishedRollouts(ctx context.Context, key string) ([]api.Rollout, error) {
	list, err := a.Rollouts(ctx, key)
	return slices.DeleteFunc(list, func(r api.Rollout) bool { return r.State.Ended() }), err
}

// Rollouts returns the running and past rollouts of a key, without their members.
func (a *Agent) Rollouts(ctx context.Context, key string) (list []api.Rollout, err error) {
	op := fmt.Sprintf("list the rollouts of the entry %q", key)
	err = a.read(ctx, op, func(ctx context.Context, c *client.Client) (err error) {
		list, err = c.RolloutList(ctx, key)
		if errors.Is(err, ErrUnsupported) {
			return nil
		}
		return err
	})
	return list, err
}
