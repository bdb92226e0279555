package rpc

import (
	"context"
	"maps"

	"github.com/gossip/gossip/agent/api"
)

// DeployBackend is what a deploy.Session adds.
type DeployBackend interface {
	RolloutStart(context.Context, api.RolloutStartRequest) (api.Rollout, error)
	RolloutUndo(context.Context, api.RolloutUndoRequest) (api.Rollout, error)
	DeployStatus(context.Context, api.DeployStatusRequest) (api.DeployStatusResponse, error)
	DeployLog(context.Context, api.DeployLogRequest) (api.DeployLog, error)
	DeployRetire(context.Context, api.DeployRetireRequest) (api.Done, error)
	DeployAnnounce(context.Context, api.DeployAnnounceRequest) (api.Done, error)
	RolloutStatus(context.Context, api.RolloutStatusRequest) (api.Rollout, error)
	RolloutList(context.Context, api.RolloutListRequest) (api.RolloutListResponse, error)
	RolloutControl(context.Context, api.RolloutControlRequest) (api.Rollout, error)
}

var deployCommands = map[string]command{
	api.CommandRolloutStart:   call(Backend.RolloutStart),
	api.CommandRolloutUndo:    call(Backend.RolloutUndo),
	api.CommandRolloutStatus:  call(Backend.RolloutStatus),
	api.CommandRolloutList:    call(Backend.RolloutList),
	api.CommandRolloutControl: call(Backend.RolloutControl),
	api.CommandDeployStatus:   call(Backend.DeployStatus),
	api.CommandDeployLog:      call(Backend.DeployLog),
	api.CommandDeployRetire:   call(Backend.DeployRetire),
	api.CommandDeployAnnounce: call(Backend.DeployAnnounce),
}

// withDeploys adds the commands of deploys to a table.
func withDeploys(table map[string]command) map[string]command {
	maps.Copy(table, deployCommands)
	return table
}
