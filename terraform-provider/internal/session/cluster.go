package session

import (
	"context"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// ForceLeave marks a failed member as left. With prune, all members forget it immediately. An
// unknown name is not an error.
func (a *Agent) ForceLeave(ctx context.Context, node string, prune bool) error {
	return a.read(ctx, "force the member "+node+" to leave", func(ctx context.Context, c *client.Client) error {
		return c.ForceLeave(ctx, node, prune)
	})
}

// Coordinates returns the name of the agent and the known network coordinates of the nodes and of
// the agent.
func (a *Agent) Coordinates(ctx context.Context, nodes []string) (self string, found map[string]api.Coordinate, err error) {
	err = a.read(ctx, "read network coordinates", func(ctx context.Context, c *client.Client) error {
		status, err := agentstatus.Read(ctx, c)
		if err != nil {
			return err
		}
		self = status.Name

		found, err = c.Coordinates(ctx, append([]string{self}, nodes...))
		return err
	})
	return self, found, err
}
