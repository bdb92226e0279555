package client

import (
	"context"

	"github.com/gossip/gossip/agent/api"
)

// Gate makes the agent ask members for the checks of a service.
func (c *Client) Gate(ctx context.Context, req api.GateRequest) (api.GateResponse, error) {
	return call[api.GateResponse](ctx, c, api.CommandGate, req)
}
