package backend

import (
	"context"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
)

// Requests asks the load balancers for the recent requests of each instance of a service.
func (s Session) Requests(ctx context.Context, req api.RequestsRequest) (api.RequestsResponse, error) {
	if err := s.SeeServices(req.Service); err != nil {
		return api.RequestsResponse{}, err
	}
	resp := s.b.cfg.Balancers.Requests(ctx, req.Service)

	// The reason and the problems can name other services, so a caller with a scope does not get them.
	if s.sees(access.Diagnoses, "") {
		resp.Problems = s.b.cfg.Balancers.ProblemsOf(req.Service, s.b.hasFailoverRule, s.sees(access.Values, ""))
	} else if resp.Balanced && resp.Uncounted != "" {
		resp.Uncounted = "a load balancer does not count them; " + hiddenDetails
	}
	return resp, nil
}
