package client

import (
	"context"

	"github.com/gossip/gossip/agent/api"
)

// This file only sends requests. The rule of -retire is in internal/deploy/rollout/deploy_status.go.

// DeployStatus returns the release of a service, what its hosts run, and its last deploys.
func (c *Client) DeployStatus(ctx context.Context, service string) (api.DeployStatus, error) {
	return c.deployStatus(ctx, api.DeployStatusRequest{Service: service})
}

func (c *Client) deployStatus(ctx context.Context, req api.DeployStatusRequest) (api.DeployStatus, error) {
	resp, err := call[api.DeployStatusResponse](ctx, c, api.CommandDeployStatus, req)
	if err != nil {
		return api.DeployStatus{}, err
	}
	if req.Service == "" || len(resp.Services) == 0 {
		return api.DeployStatus{}, errNoService
	}
	return resp.Services[0], nil
}

// DeployList is DeployStatus for each service that has a release, sorted by name.
func (c *Client) DeployList(ctx context.Context) ([]api.DeployStatus, error) {
	resp, err := call[api.DeployStatusResponse](ctx, c, api.CommandDeployStatus, api.DeployStatusRequest{})
	return resp.Services, err
}

// DeployRetire deletes the release of a service. It refuses while hosts have the service.
func (c *Client) DeployRetire(ctx context.Context, service string) error {
	_, err := call[api.Done](ctx, c, api.CommandDeployRetire, api.DeployRetireRequest{Service: service})
	return err
}
