package client

import (
	"context"

	"github.com/gossip/gossip/agent/api"
)

// Requests returns the recent requests of each instance of a service, as its load balancers count them.
func (c *Client) Requests(ctx context.Context, req api.RequestsRequest) (api.RequestsResponse, error) {
	return call[api.RequestsResponse](ctx, c, api.CommandRequests, req)
}
