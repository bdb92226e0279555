package session

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/agentstatus"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/terraform-provider/internal/poll"
)

// readyPoll is the pause between two requests to an agent that is starting.
const readyPoll = 200 * time.Millisecond

// Found founds the cluster with this name and store ID, and returns false if the agent has that store already.
// It can return true with an error, such as a full disk.
// Repeating it at the same agent is harmless, so it waits for a host that is still booting, also
// behind a tunnel that accepts connections before the agent does.
func (a *Agent) Found(ctx context.Context, cluster, store string) (founded bool, err error) {
	err = a.await(ctx, "bootstrap the cluster", cluster, func(ctx context.Context, c *client.Client) error {
		status, err := agentstatus.Read(ctx, c)
		if err != nil {
			return err
		}
		if got := status.Store.ID; got != store {
			return finalError{fmt.Errorf("the agent has the store %q, so it was not started with this invitation, which has %q; "+
				"for a cluster that runs already, import the output of `%s`",
				got, store, suggest.Command("gossip invite"))}
		}

		resp, err := c.ClusterFound(ctx, api.ClusterFoundRequest{})
		founded = founded || resp.Founded // an earlier try may have founded it
		return err
	})
	return founded, err
}

// AwaitReady waits until the agent has the members and entries of the cluster with this name.
func (a *Agent) AwaitReady(ctx context.Context, cluster string) error {
	return a.await(ctx, "wait for readiness", cluster, func(ctx context.Context, c *client.Client) error {
		_, confidence, err := c.View(ctx)
		if err == nil && confidence.Distrust() != "" {
			return errors.New(confidence.Distrust())
		}
		return err
	})
}

// await repeats fn at an agent of the cluster until it succeeds, fails for good, or ctx ends.
func (a *Agent) await(ctx context.Context, op, cluster string, fn func(context.Context, *client.Client) error) error {
	return poll.Until(ctx, readyPoll, 0, func(ctx context.Context) (bool, error) {
		err := a.tryInCluster(ctx, op, cluster, fn)
		return err == nil, err
	})
}

// tryInCluster runs fn once, if the agent belongs to the cluster.
func (a *Agent) tryInCluster(ctx context.Context, op, cluster string, fn func(context.Context, *client.Client) error) error {
	neverRetry := func(*Error) bool { return false }
	return a.run(ctx, op, func(ctx context.Context, c *client.Client) error {
		status, err := agentstatus.Read(ctx, c)
		if err != nil {
			return err
		}
		if got := status.Cluster; got != cluster {
			return finalError{fmt.Errorf("the agent belongs to the cluster %q, but the invitation is for %q; "+
				"check `address` in the provider block", got, cluster)}
		}
		return fn(ctx, c)
	}, neverRetry)
}
