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
		// Earlier agents ignore unknown options. The plan of a dry run shows which ones they know.
		dry := req
		dry.DryRun = true
		plan, err := call[api.Rollout](ctx, c, api.CommandRolloutStart, dry)
		if err != nil {
			return plan, err
		}
		if err := checkOptionsKnown(req.Options, plan); err != nil {
			return api.Rollout{}, err
		}
		if req.DryRun {
			return plan, nil
		}
	}
	return call[api.Rollout](ctx, c, api.CommandRolloutStart, req)
}

// checkOptionsKnown returns an error with ErrUnsupported if the plan of a dry run lacks options that
// were requested. If the agent has returned an existing rollout, its options are those of an earlier
// request, and only Restart is compared.
func checkOptionsKnown(requested api.RolloutOptions, plan api.Rollout) error {
	isNew := !plan.Existing
	ignoresDeploy := isNew && requested.Deploy && !plan.Options.Deploy
	ignoresRestart := requested.Restart && !plan.Options.Restart
	ignoresRepair := isNew && requested.Repair && !plan.Options.Repair
	ignoresNewOptions := isNew && hasNewOptions(requested) && !hasNewOptions(plan.Options)

	switch {
	case ignoresDeploy:
		return fmt.Errorf("%w: it would ignore the rules of a deploy; upgrade it", ErrUnsupported)
	case ignoresRestart || ignoresRepair:
		return fmt.Errorf("%w: it cannot restart or repair a service; upgrade it", ErrUnsupported)
	case ignoresNewOptions && !requested.Deploy: // an agent that knows deploys also knows these options
		return fmt.Errorf("%w: it would ignore ignore-check, pause-after, max-errors and force; upgrade it",
			ErrUnsupported)
	}
	return nil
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

// agentRestartWait is how long FollowRollout waits for an agent that restarts.
const agentRestartWait = 30 * time.Second

// FollowRollout calls f, which may be nil, with each state of a rollout until it has ended or is
// paused. It returns the last state. Only api.RolloutPromoted without a Reason means success;
// the error is nil for the other states too. If the agent cannot be reached, or the driver is lost,
// FollowRollout waits for 30 seconds. The rollout continues when ctx ends.
func FollowRollout(ctx context.Context, cfg Config, id string, f func(api.Rollout)) (last api.Rollout, err error) {
	lastAnswer := time.Now()
	for backoff := DefaultMinBackoff; ; backoff = min(2*backoff, time.Second) {
		err = followRollout(ctx, cfg, id, func(r api.Rollout) {
			lastAnswer = time.Now()
			if f != nil && r.Revision != last.Revision {
				f(r)
			}
			last = r
		})

		switch {
		case err == nil, errors.Is(err, ErrUnsupported), errors.Is(err, ErrAuth):
			return last, err
		case time.Since(lastAnswer) > agentRestartWait:
			return last, fmt.Errorf("the result of rollout %s is unknown: %w", id, err)
		}

		select {
		case <-time.After(backoff):
		case <-ctx.Done():
			return last, ctx.Err()
		}
	}
}

// followRollout is FollowRollout for one connection. It calls f with each response, and returns nil
// when the rollout has ended or is paused. A pause because of a lost driver counts only after
// agentRestartWait, because the driver may return.
func followRollout(ctx context.Context, cfg Config, id string, f func(api.Rollout)) error {
	c, err := Dial(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()

	driverSeen := time.Now()
	req := api.RolloutStatusRequest{ID: id, Wait: min(c.timeout, agentRestartWait/6)}
	for {
		r, err := c.RolloutStatus(ctx, req)
		if err != nil {
			return err
		}
		f(r)

		if !r.NoDriver {
			driverSeen = time.Now()
		}
		if r.State.Ended() {
			return nil
		}
		if r.State == api.RolloutPaused {
			awaitsDriver := r.NoDriver && time.Since(driverSeen) <= agentRestartWait
			if !awaitsDriver {
				return nil
			}
		}
		req.After = r.Revision
	}
}
