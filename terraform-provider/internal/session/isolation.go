package session

import (
	"context"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/agentstatus"
	"github.com/gossip/gossip/terraform-provider/internal/membership"
)

// This file decides whether a change would stay on the agent's host, although the agent has a cluster.

// AloneError reports that the agent sees no other live member, and is isolated or has not joined.
type AloneError struct{ View membership.View }

func (e *AloneError) Error() string {
	return "the agent " + e.View.Observer + " is isolated, or has not joined its cluster; it sees " +
		membership.Summary(e.View.Members)
}

// Isolation returns an error if the agent reports that it is isolated, and sees no other live member.
// It asks only once, and returns nil without an answer: the agent's host may not exist yet.
func (a *Agent) Isolation(ctx context.Context) (alone *AloneError) {
	ask := func(ctx context.Context, c *client.Client) (err error) {
		alone, err = a.isolation(ctx, c)
		return err
	}
	_ = a.run(ctx, "read the status", ask, func(*Error) bool { return false })
	return alone
}

func (a *Agent) isolation(ctx context.Context, c *client.Client) (*AloneError, error) {
	status, err := a.readStatus(ctx, c)
	if err != nil || !status.Isolated {
		return nil, err
	}

	view, err := a.readMembers(ctx, c, status)
	if err != nil || !view.Alone() {
		return nil, err
	}
	return &AloneError{view}, nil
}

// readMembers returns a view that has only the name of the agent and its members.
func (a *Agent) readMembers(ctx context.Context, c *client.Client, status agentstatus.Status) (membership.View, error) {
	ctx, cancel := context.WithTimeout(ctx, a.cfg.Timeout)
	defer cancel()
	members, err := c.Members(ctx)
	return membership.NewView(status.Name, members), err
}
