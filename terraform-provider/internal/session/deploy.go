package session

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/terraform-plugin-log/tflog"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/hostwait"
	"github.com/gossip/gossip/agent/x/suggest"
)

// This file waits for the agent and for min_hosts, and then deploys. Its test is TestDeployLife in
// ../provider/resource_deploy_test.go.

// DeployStatus returns the release of a service, and what its hosts run.
func (a *Agent) DeployStatus(ctx context.Context, service string) (status api.DeployStatus, err error) {
	op := fmt.Sprintf("read the deploys of %q", service)
	err = a.read(ctx, op, func(ctx context.Context, c *client.Client) (err error) {
		status, err = c.DeployStatus(ctx, service)
		return err
	})
	return status, err
}

// DeployRequest describes a deploy.
type DeployRequest = client.DeployRequest

// DeployResult is what a deploy has found last.
type DeployResult = client.DeployResult

// Deploy deploys a release with [client.Deploy]. It succeeds only if the files of the release have
// the ID plannedFiles; "" means no files. check gets the status just before the deploy, and
// whether the agent is alone. Its error prevents the deploy.
func (a *Agent) Deploy(
	ctx context.Context, req DeployRequest, plannedFiles string, check func(_ api.DeployStatus, lone bool) error,
) (DeployResult, error) {
	// Wait for the agent, whose host may still be booting. This also chooses its address.
	if _, err := a.AwaitSynced(ctx, RequireEntries); err != nil {
		return DeployResult{}, err
	}

	files, err := req.FilesID()
	if err != nil {
		return DeployResult{}, err
	}
	if files != plannedFiles {
		return DeployResult{}, errors.New("the files have changed since the plan, so nothing was deployed; plan again")
	}

	start := time.Now()
	if err := a.awaitHosts(ctx, req); err != nil {
		return DeployResult{}, err
	}

	// Read both only now, and the status last: meanwhile, the agent may have joined a cluster with
	// another release, or others may have deployed.
	lone, err := a.AwaitSynced(ctx, RequireEntries)
	if err != nil {
		return DeployResult{}, err
	}
	status, err := a.DeployStatus(ctx, req.Service)
	if err != nil {
		return DeployResult{}, err
	}
	if err := check(status, lone); err != nil {
		return DeployResult{}, err
	}

	req.AwaitHosts -= time.Since(start) // the wait above has used a part of this time
	req.Note = func(text string) { tflog.Info(ctx, text) }
	req.Progress = func(d api.Deploy) { logRollout(ctx, d.Rollout) }
	addrs, _ := a.addrs()
	result, err := client.Deploy(ctx, a.clientConfig(addrs[0]), req)

	switch {
	case err != nil || result.Files == plannedFiles:
		// The deploy has failed, or the hosts have the planned files.
	case plannedFiles == "":
		// A request without files for the release that already runs leaves its files in place.
		err = fmt.Errorf("the hosts keep %s with its files, but the configuration has none; set `files_dir` and `key_file`. "+
			"If this is the first release with files, `%s` removes them",
			req.Release, suggest.Command("gossip deploy", req.Service, "-undo"))
	default:
		err = errors.New("the files have changed as the deploy began, so the hosts have other files than the plan; plan again")
	}
	return result, err
}

// awaitHosts returns when the deploy can begin, or when req.AwaitHosts has passed.
func (a *Agent) awaitHosts(ctx context.Context, req DeployRequest) error {
	err := hostwait.Until(ctx, hostwait.Config{
		Service:  req.Service,
		MinHosts: req.MinHosts,
		Timeout:  req.AwaitHosts,
		Status: func(ctx context.Context) (api.DeployStatus, error) {
			return a.DeployStatus(ctx, req.Service)
		},
		Permanent: []error{ErrUnsupported, client.ErrAuth},
		Waiting:   func(cause error) { logWait(ctx, cause) },
	})

	// client.Deploy reports missing hosts, so that the check of the caller comes first.
	if _, notReady := errors.AsType[hostwait.NotReadyError](err); notReady && ctx.Err() == nil {
		return nil
	}
	return err
}
