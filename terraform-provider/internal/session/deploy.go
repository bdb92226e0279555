package session

import (
	"context"
	"fmt"

	"github.com/hashicorp/terraform-plugin-log/tflog"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// DeployStatus returns the release of a service, and what its hosts run.
func (a *Agent) DeployStatus(ctx context.Context, service string) (status api.DeployStatus, err error) {
	err = a.read(ctx, fmt.Sprintf("read the deploys of %q", service), func(ctx context.Context, c *client.Client) (err error) {
		status, err = c.DeployStatus(ctx, service)
		return err
	})
	return status, err
}

// DeployRequest describes a deploy.
type DeployRequest = client.DeployRequest

// Deploy is client.Deploy. It first waits for the agent, whose host may still be booting.
func (a *Agent) Deploy(ctx context.Context, req DeployRequest) (client.DeployResult, error) {
	if err := a.read(ctx, fmt.Sprintf("deploy %q", req.Service), func(context.Context, *client.Client) error { return nil }); err != nil {
		return client.DeployResult{}, err
	}
	req.Note = func(text string) { tflog.Info(ctx, text) }
	req.Progress = func(d api.Deploy) { logRollout(ctx, d.Rollout) }
	addrs, _ := a.addrs()
	return client.Deploy(ctx, a.clientConfig(addrs[0]), req)
}
