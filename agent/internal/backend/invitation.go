package backend

import (
	"context"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
)

// Invite returns an invitation with the present key.
func (s Session) Invite(_ context.Context, req api.InviteRequest) (api.InviteResponse, error) {
	if err := s.allow(access.Change, access.Keys, ""); err != nil {
		return api.InviteResponse{}, err
	}
	if err := s.b.cfg.Entries.Conflict(); err != nil { // the ID would be that of the wrong store
		return api.InviteResponse{}, err
	}

	storeID := s.b.cfg.Entries.Admission().ID().Name
	inv, err := s.b.cfg.Cluster.Invite(storeID, req.Seeds)
	resp := api.InviteResponse{Cluster: inv.Cluster, Seeds: inv.Seeds}
	if err == nil {
		resp.Invitation, err = inv.Encode()
	}
	return resp, s.logChange("invite", err)
}

// ClusterFound founds the cluster on an invited agent that waits for it.
func (s Session) ClusterFound(ctx context.Context, req api.ClusterFoundRequest) (api.ClusterFoundResponse, error) {
	if err := s.allow(access.Change, access.Store, ""); err != nil {
		return api.ClusterFoundResponse{}, err
	}
	resp, err := s.b.cfg.Found(ctx, req)
	return resp, s.logChange("cluster-found", err)
}
