package client

import (
	"context"

	"github.com/gossip/gossip/agent/api"
)

// Services lists the services of the agent with their checks. The services of other members are in api.Member.
func (c *Client) Services(ctx context.Context) ([]api.LocalService, error) {
	resp, err := call[api.ServicesResponse](ctx, c, api.CommandServices, api.ServicesRequest{})
	return resp.Services, err
}

// ServiceRegister registers a service with the agent until it is deregistered.
func (c *Client) ServiceRegister(ctx context.Context, req api.ServiceRegisterRequest) (api.ServiceRegisterResponse, error) {
	return call[api.ServiceRegisterResponse](ctx, c, api.CommandServiceRegister, req)
}

// ServiceDeregister deletes a service that was registered at run time.
func (c *Client) ServiceDeregister(ctx context.Context, id string) error {
	_, err := call[api.Done](ctx, c, api.CommandServiceDeregister, api.ServiceDeregisterRequest{ID: id})
	return err
}

// ServiceMaintenance takes a service out of traffic, or back.
func (c *Client) ServiceMaintenance(ctx context.Context, req api.ServiceMaintenanceRequest) error {
	_, err := call[api.Done](ctx, c, api.CommandServiceMaintenance, req)
	return err
}

// CheckUpdate sets the status of a check with a TTL.
func (c *Client) CheckUpdate(ctx context.Context, req api.CheckUpdateRequest) error {
	_, err := call[api.Done](ctx, c, api.CommandCheckUpdate, req)
	return err
}

// ContainersReport sets the states of containers. It is only for 'gossip containers watch'.
func (c *Client) ContainersReport(ctx context.Context, req api.ContainersReportRequest) (api.ContainersReportResponse, error) {
	return call[api.ContainersReportResponse](ctx, c, api.CommandContainersReport, req)
}

// Undamp ends the damping of a member and of its services. The response lists the agents that did
// not confirm.
func (c *Client) Undamp(ctx context.Context, req api.UndampRequest) (api.UndampResponse, error) {
	return call[api.UndampResponse](ctx, c, api.CommandUndamp, req)
}
