package client

import (
	"context"

	"github.com/gossip/gossip/agent/api"
)

// Invite returns an invitation to the cluster of the agent, which must be encrypted.
func (c *Client) Invite(ctx context.Context, req api.InviteRequest) (api.InviteResponse, error) {
	return call[api.InviteResponse](ctx, c, api.CommandInvite, req)
}

// ClusterFound founds the cluster on an invited agent that waits for it. On a host that is only isolated
// from its cluster, that causes empty answers.
func (c *Client) ClusterFound(ctx context.Context, req api.ClusterFoundRequest) (api.ClusterFoundResponse, error) {
	return call[api.ClusterFoundResponse](ctx, c, api.CommandClusterFound, req)
}
