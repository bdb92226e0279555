package session

import (
	"cmp"
	"context"
	"errors"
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

// DeployResult is what a deploy has found last.
type DeployResult = client.DeployResult

// Deploy is client.Deploy, but succeeds only with the files whose ID was planned; "" means no files.
// It first waits for the agent, whose host may still be booting.
func (a *Agent) Deploy(ctx context.Context, req DeployRequest, planned string) (DeployResult, error) {
	if err := a.read(ctx, fmt.Sprintf("deploy %q", req.Service), func(context.Context, *client.Client) error { return nil }); err != nil {
		return DeployResult{}, err
	}
	if id, err := req.FilesID(); err != nil || id != planned {
		return DeployResult{}, cmp.Or(err, errors.New("the files have changed since the plan, so nothing was deployed; plan again"))
	}
	req.Note = func(text string) { tflog.Info(ctx, text) }
	req.Progress = func(d api.Deploy) { logRollout(ctx, d.Rollout) }
	addrs, _ := a.addrs()
	result, err := client.Deploy(ctx, a.clientConfig(addrs[0]), req)
	switch {
	case err != nil || result.Files == planned:
	case planned == "": // for the client, the present tag stands for the present files
		err = fmt.Errorf("the hosts keep %s with its files, but the configuration has none; set `files_dir` and `key_file`. "+
			"If this is the first release with files, `gossip deploy %s -undo` removes them", req.Release, req.Service)
	default:
		err = errors.New("the files have changed as the deploy began, so the hosts have other files than the plan; plan again")
	}
	return result, err
}
