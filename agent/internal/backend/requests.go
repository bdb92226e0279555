package backend

import (
	"context"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
)

// Requests asks the load balancers for the recent requests of each instance of a service.
func (s Session) Requests(ctx context.Context, req api.RequestsRequest) (api.RequestsResponse, error) {
	if err := s.allow(access.See, access.Services, req.Service); err != nil {
		return api.RequestsResponse{}, err
	}
	return s.b.cfg.Balancers.Requests(ctx, req.Service), nil
}
