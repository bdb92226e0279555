package backend

import (
	"context"
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
)

// BalancerForget deletes the load balancers of a member that are gone for good.
func (s Session) BalancerForget(_ context.Context, req api.BalancerForgetRequest) (api.BalancerForgetResponse, error) {
	if err := s.allow(access.Change, access.Members, req.Node); err != nil {
		return api.BalancerForgetResponse{}, err
	}
	names, err := s.b.cfg.Balancers.Forget(req.Node)
	if err == nil && len(names) == 0 {
		err = fmt.Errorf("no load balancer is known on the member %.128q", req.Node)
	}
	return api.BalancerForgetResponse{Names: names}, s.changed("balancer-forget", err, req.Node)
}

// recordBalancers publishes which load balancers outlive this agent. A failure does not stop the leave.
func (b *Backend) recordBalancers() {
	if err := b.cfg.Balancers.Leaving(); err != nil {
		b.cfg.Logs.Logger("services").Warn("updates will not wait for the load balancers of this agent", "err", err)
	}
}
