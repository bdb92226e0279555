package session

import (
	"context"
	"errors"
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// Gate asks members for the checks of a service. If the agent cannot do that, all members are
// reported as unsupported.
func (a *Agent) Gate(ctx context.Context, req api.GateRequest) (map[string]api.GateMember, error) {
	if len(req.Nodes) == 0 {
		return nil, nil
	}

	var resp api.GateResponse
	op := fmt.Sprintf("ask the members for the checks of %q", req.Service)
	err := a.read(ctx, op, func(ctx context.Context, c *client.Client) (err error) {
		resp, err = c.Gate(ctx, req)
		return err
	})

	if errors.Is(err, ErrUnsupported) {
		resp.Members = map[string]api.GateMember{}
		err = nil
		for _, node := range req.Nodes {
			resp.Members[node] = api.GateMember{Unsupported: true}
		}
	}
	return resp.Members, err
}
