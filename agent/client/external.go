package client

import (
	"context"

	"github.com/gossip/gossip/agent/api"
)

// Nodes is View with the hosts of external services: see [api.Member.External]. Use it to find the
// instances of services. It lacks the services outside the scope of the token: see CheckServices.
func (c *Client) Nodes(ctx context.Context) ([]api.Member, *api.Confidence, error) {
	return c.ViewFiltered(ctx, api.MembersFilteredRequest{External: true})
}

// ExternalRegister adds or replaces a service that belongs to no member.
func (c *Client) ExternalRegister(ctx context.Context, req api.ExternalRegisterRequest) (api.ServiceRegisterResponse, error) {
	return call[api.ServiceRegisterResponse](ctx, c, api.CommandExternalRegister, req)
}

// ExternalDeregister removes an external service, or a whole external node.
func (c *Client) ExternalDeregister(ctx context.Context, req api.ExternalDeregisterRequest) error {
	_, err := call[api.Done](ctx, c, api.CommandExternalDeregister, req)
	return err
}
