package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/outage"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/running"
)

// queuePoll is the shortest pause between two starts. Pauses vary, or the jobs of one commit would
// all take the same free place on different agents.
const queuePoll = time.Second

// requestRollout asks the agent to start the rollout, or with dryRun to plan it. It waits while the cluster
// is at its limit of rollouts, as after a commit that changes many services, and during a new outage.
// Its test is in simulation/clusters/rollouts/deploy_queue_test.go.
func (d *deploy) requestRollout(ctx context.Context, dryRun bool) (api.Rollout, error) {
	stableBefore := d.stable()
	for {
		asked := time.Now()
		r, refusal := d.requestOnce(ctx, dryRun)
		switch {
		case errors.Is(refusal, outage.ErrNew):
			d.noteOutage(asked)
		case errors.Is(refusal, running.ErrLimit):
			if err := d.awaitTurn(ctx, refusal); err != nil {
				return r, err
			}
		default:
			return r, refusal
		}

		// Another deploy of this service may have come during the wait.
		if err := d.refresh(ctx); err != nil {
			return r, err
		}
		switch {
		case d.overtaken():
			return r, d.overtakenError()
		case d.status.Unfinished() != nil, d.stable() != stableBefore:
			// The other deploy is in progress, or has changed the release already. The error wraps
			// the agent's refusal, so that the caller reads the status and decides again.
			return r, fmt.Errorf("another deploy of %s came first, after a wait: %w", d.Service, refusal)
		}
	}
}

// awaitTurn pauses before the next attempt to start. It returns an error if ctx ends, or if the deploy
// has been waiting for its whole timeout.
func (d *deploy) awaitTurn(ctx context.Context, refusal error) error {
	if d.queuedSince.IsZero() {
		d.queuedSince = time.Now()
	}
	left := d.timeout() - time.Since(d.queuedSince)
	if left <= 0 {
		d.retries = deployRetries // leave no retries, which would exceed the timeout
		return fmt.Errorf("the deploy of %s has not started within %v (repeat it, or raise its timeout): %w",
			d.id, d.timeout(), refusal)
	}

	d.note("waiting up to %v, because %v", d.timeout(), refusal)
	select {
	case <-time.After(min(left, queuePoll+rand.N(queuePoll))):
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: the deploy of %s has not started: %w", ctx.Err(), d.id, refusal)
	}
}

func (d *deploy) timeout() time.Duration {
	return cmp.Or(time.Duration(d.Options.Timeout), api.DefaultRolloutTimeout)
}
