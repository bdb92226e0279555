package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// RolloutStart starts a rollout, which the agent then drives. It does not wait for the result: see
// FollowRollout. If the agent is too old for an option, the error wraps ErrUnsupported.
func (c *Client) RolloutStart(ctx context.Context, req api.RolloutStartRequest) (api.Rollout, error) {
	if hasNewOptions(req.Options) || req.Options.Deploy {
		dry := req
		dry.DryRun = true
		plan, err := call[api.Rollout](ctx, c, api.CommandRolloutStart, dry)
		switch {
		case err == nil && !plan.Existing && req.Options.Deploy && !plan.Options.Deploy:
			return api.Rollout{}, fmt.Errorf("%w: it would ignore the rules of a deploy; upgrade it", ErrUnsupported)
		case err == nil && req.Options.Restart && !plan.Options.Restart, err == nil && !plan.Existing && req.Options.Repair && !plan.Options.Repair:
			return api.Rollout{}, fmt.Errorf("%w: it cannot restart or repair a service; upgrade it", ErrUnsupported)
		case err == nil && !plan.Existing && !req.Options.Deploy && hasNewOptions(req.Options) && !hasNewOptions(plan.Options):
			return api.Rollout{}, fmt.Errorf("%w: it would ignore ignore-check, pause-after, max-errors and force; upgrade it", ErrUnsupported)
		case err != nil || req.DryRun:
			return plan, err
		}
	}
	return call[api.Rollout](ctx, c, api.CommandRolloutStart, req)
}

// RolloutUndo starts a rollout of the value that a key had before its latest promotion.
func (c *Client) RolloutUndo(ctx context.Context, req api.RolloutUndoRequest) (api.Rollout, error) {
	return call[api.Rollout](ctx, c, api.CommandRolloutUndo, req)
}

// RolloutStatus returns a rollout with its members.
func (c *Client) RolloutStatus(ctx context.Context, req api.RolloutStatusRequest) (api.Rollout, error) {
	return call[api.Rollout](ctx, c, api.CommandRolloutStatus, req)
}

// RolloutList returns the rollouts of a key, or with an empty key all, newest first.
func (c *Client) RolloutList(ctx context.Context, key string) ([]api.Rollout, error) {
	resp, err := call[api.RolloutListResponse](ctx, c, api.CommandRolloutList, api.RolloutListRequest{Key: key})
	return resp.Rollouts, err
}

// RolloutControl pauses, resumes, approves or aborts a rollout, or ends its watch. It does not wait
// for the result.
func (c *Client) RolloutControl(ctx context.Context, req api.RolloutControlRequest) (api.Rollout, error) {
	return call[api.Rollout](ctx, c, api.CommandRolloutControl, req)
}

// rolloutPatience is how long FollowRollout waits for an agent that restarts.
const rolloutPatience = 30 * time.Second

// FollowRollout calls f, which may be nil, with each state of a rollout until it has ended or is
// paused. It returns the last state. Only api.RolloutPromoted without a Reason means success;
// the error is nil for the other states too. If the agent cannot be reached, or the driver is lost,
// FollowRollout waits for 30 seconds. The rollout continues when ctx ends.
func FollowRollout(ctx context.Context, cfg Config, id string, f func(api.Rollout)) (last api.Rollout, err error) {
	answered := time.Now()
	for backoff := DefaultMinBackoff; ; backoff = min(2*backoff, time.Second) {
		err = followRollout(ctx, cfg, id, func(r api.Rollout) {
			answered = time.Now()
			if f != nil && r.Revision != last.Revision {
				f(r)
			}
			last = r
		})
		switch {
		case err == nil, errors.Is(err, ErrUnsupported), errors.Is(err, ErrAuth):
			return last, err
		case time.Since(answered) > rolloutPatience:
			return last, fmt.Errorf("the result of rollout %s is unknown: %w", id, err)
		}
		select {
		case <-time.After(backoff):
		case <-ctx.Done():
			return last, ctx.Err()
		}
	}
}

func followRollout(ctx context.Context, cfg Config, id string, f func(api.Rollout)) error {
	c, err := Dial(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	driven := time.Now()
	for req := (api.RolloutStatusRequest{ID: id, Wait: min(c.timeout, rolloutPatience/6)}); ; {
		r, err := c.RolloutStatus(ctx, req)
		if err != nil {
			return err
		}
		f(r)
		if !r.NoDriver {
			driven = time.Now()
		}
		if r.State.Ended() || r.State == api.RolloutPaused && (!r.NoDriver || time.Since(driven) > rolloutPatience) {
			return nil
		}
		req.After = r.Revision
	}
}
