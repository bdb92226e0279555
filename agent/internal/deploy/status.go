package deploy

import (
	"context"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
)

// DeployStatus returns what the hosts of a service run. Without a service in the request, it covers
// all deployed services that the caller may see.
func (s Session) DeployStatus(ctx context.Context, req api.DeployStatusRequest) (api.DeployStatusResponse, error) {
	names, err := s.servicesForDeployStatus(req.Service)
	if err != nil {
		return api.DeployStatusResponse{}, err
	}

	if req.CompareTag { // root on each host asks a registry
		if err := s.allowDeploy(access.Change, req.Service); err != nil {
			return api.DeployStatusResponse{}, err
		}
	}

	list, err := s.rollouts.Deploys(ctx, names, s.rolloutViewer())
	if err == nil && req.CompareTag && req.Service != "" {
		list[0].TagMoved, err = s.rollouts.TagMoved(ctx, list[0])
	}

	// Remove the values and the output of handlers that the caller may not see.
	for _, status := range list {
		for i, d := range status.Deploys {
			status.Deploys[i].Rollout = s.visibleRollout(d.Rollout)
			if !s.seesValues(d.Rollout) {
				status.Deploys[i].Release = ""
				status.Deploys[i].Files = ""
			}
		}
		for i, h := range status.Hosts {
			if h.State == api.HostFailed && !s.permit.Sees(access.Handlers, api.DeployKey(status.Service)) {
				status.Hosts[i].Detail = "to see the output of its handler, use sudo, or a token with the level write"
			}
		}
	}

	if req.Requests {
		for i, status := range list {
			list[i].FailedShare = s.rollouts.FailedShare(ctx, status.Service)
		}
	}
	return api.DeployStatusResponse{Services: list}, err
}

// servicesForDeployStatus checks the caller's rights, and returns the services to report: the
// requested service, or, if that is empty, all deployed services that the caller may see.
func (s Session) servicesForDeployStatus(requested string) ([]string, error) {
	if requested != "" {
		if err := s.allowDeploy(access.See, requested); err != nil {
			return nil, err
		}
		return []string{requested}, nil
	}

	if err := s.permit.Allow(access.See, access.Members, ""); err != nil {
		return nil, err
	}
	hiddenFromCaller := func(name string) bool {
		seesOrDeploys := s.permit.SeesService(name) || s.permit.Caller().Scope.Deploys(name)
		return !seesOrDeploys || !s.permit.Sees(access.Entries, api.DeployKey(name))
	}
	return slices.DeleteFunc(s.rollouts.Deployed(), hiddenFromCaller), nil
}

// DeployAnnounce makes earlier deploys of a service give way.
func (s Session) DeployAnnounce(ctx context.Context, req api.DeployAnnounceRequest) (api.Done, error) {
	if err := s.allowDeploy(access.Change, req.Service); err != nil {
		return api.Done{}, err
	}
	err := s.rollouts.Announce(ctx, req)
	return api.Done{}, s.permit.LogChange("deploy-announce", err, req.Service)
}

// DeployLog returns the end of the log of a release that has failed.
func (s Session) DeployLog(ctx context.Context, req api.DeployLogRequest) (api.DeployLog, error) {
	if err := s.allowDeploy(access.Change, req.Service); err != nil {
		return api.DeployLog{}, err
	}
	return s.rollouts.Log(ctx, req)
}

// DeployRetire deletes the release of a service that no host has.
func (s Session) DeployRetire(ctx context.Context, req api.DeployRetireRequest) (api.Done, error) {
	if err := s.allowDeploy(access.Change, req.Service); err != nil {
		return api.Done{}, err
	}

	key := api.DeployKey(req.Service)
	err := s.rollouts.MayRetire(req.Service)
	if err == nil {
		_, err = s.store.Protect(ctx, api.KVProtectRequest{Key: key, Remove: true})
	}
	if err == nil {
		_, err = s.KVWrite(ctx, api.KVWriteRequest{
			Writes: []api.KVWrite{{Key: key, Delete: true}},
			Warned: []string{key},
			NoWait: true, // like the other steps of deploys
		})
	}
	return api.Done{}, s.permit.LogChange("deploy-retire", err, req.Service)
}

// allowDeploy checks the caller's access to a service and to the key of its release. A scope that
// names exactly this key does not need the service.
func (s Session) allowDeploy(action access.Action, service string) error {
	if !s.permit.Caller().Scope.Deploys(service) {
		if err := s.permit.Allow(action, access.Services, service); err != nil {
			return err
		}
	}
	return s.permit.Allow(action, access.Entries, api.DeployKey(service))
}
