package session

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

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
// It first waits for the agent, whose host may still be booting. An error of check prevents the deploy.
func (a *Agent) Deploy(ctx context.Context, req DeployRequest, planned string, check func(api.DeployStatus) error) (DeployResult, error) {
	if err := a.read(ctx, fmt.Sprintf("deploy %q", req.Service), func(context.Context, *client.Client) error { return nil }); err != nil {
		return DeployResult{}, err
	}
	if id, err := req.FilesID(); err != nil || id != planned {
		return DeployResult{}, cmp.Or(err, errors.New("the files have changed since the plan, so nothing was deployed; plan again"))
	}
	start := time.Now()
	status, err := a.awaitDeployStatus(ctx, req)
	if err == nil {
		err = check(status)
	}
	if err != nil {
		return DeployResult{}, err
	}
	req.AwaitHosts -= time.Since(start)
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

// awaitDeployStatus returns the status at the time when the deploy can begin, or when req.AwaitHosts
// has passed. An earlier status would miss the deploys of others during that wait.
func (a *Agent) awaitDeployStatus(ctx context.Context, req DeployRequest) (api.DeployStatus, error) {
	const pause = 500 * time.Millisecond
	until := time.Now().Add(req.AwaitHosts)
	noted := ""
	for {
		status, err := a.DeployStatus(ctx, req.Service)
		hosts := slices.DeleteFunc(slices.Clone(status.Hosts), func(h api.DeployHost) bool { return h.State.LeftOut() })
		cause := err
		switch {
		case errors.Is(err, ErrUnsupported), errors.Is(err, client.ErrAuth), !time.Now().Before(until):
			return status, err
		case err != nil:
		case status.Refusal != "":
			cause = errors.New(status.Refusal)
		case len(hosts) < req.MinHosts:
			cause = fmt.Errorf("only %d of %d hosts have the service %s", len(hosts), req.MinHosts, req.Service)
		default:
			return status, nil
		}
		if cause.Error() != noted {
			noted = cause.Error()
			tflog.Info(ctx, "waiting, because "+noted)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return status, cause
		}
	}
}
