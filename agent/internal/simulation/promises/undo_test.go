package promises

import (
	"context"
	"errors"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

func rolloutUndo(ctx context.Context, c *client.Client) (api.Rollout, error) {
	if u, ok := any(c).(interface {
		RolloutUndo(context.Context, api.RolloutUndoRequest) (api.Rollout, error)
	}); ok {
		return u.RolloutUndo(ctx, api.RolloutUndoRequest{Key: releaseKey})
	}
	return api.Rollout{}, errors.ErrUnsupported
}
