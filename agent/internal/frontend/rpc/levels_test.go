package rpc

import (
	"errors"
	"slices"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/backend"
	"github.com/gossip/gossip/agent/internal/deploy"
)

// All commands that are not listed here require the level Operate.
func TestLevelOfEachCommand(t *testing.T) {
	t.Parallel()
	var allowed []string
	for level, more := range [][]string{
		access.None: {api.CommandHandshake, api.CommandAuth},
		access.Read: {
			api.CommandMembers, api.CommandMembersFiltered, api.CommandWatch, api.CommandStats, api.CommandGetCoordinate, api.CommandStream, api.CommandGate,
			api.CommandStop, api.CommandWhy, api.CommandDoctor, api.CommandVersions, api.CommandServices, api.CommandKVList, api.CommandKVWatch,
			api.CommandKVHistory, api.CommandKVStatus, api.CommandRolloutStatus, api.CommandRolloutList, api.CommandBalancer, api.CommandBalancerAnswer,
			api.CommandSites, api.CommandSiteIdentity, api.CommandFailoverList, api.CommandFailoverCheck, api.CommandKVProtected, api.CommandDeployStatus,
			api.CommandRequests,
		},
		access.Write: {
			api.CommandRolloutStart, api.CommandRolloutUndo, api.CommandRolloutControl, api.CommandFailoverSet, api.CommandFailoverDelete,
			api.CommandTags, api.CommandKVWrite, api.CommandKVRoom, api.CommandKVProtect, api.CommandServiceRegister, api.CommandServiceDeregister,
			api.CommandServiceMaintenance, api.CommandCheckUpdate, api.CommandUndamp, api.CommandDeployAnnounce, api.CommandDeployLog, api.CommandDeployRetire,
			api.CommandServiceUpdate, api.CommandServiceUpdateFinish, api.CommandExternalRegister, api.CommandExternalDeregister,
			api.CommandContainersReport,
		},
	} {
		allowed = append(allowed, more...)
		c := &conn{srv: &Server{cfg: Config{Logger: hclog.NewNullLogger()}}, greeted: true, level: access.Level(level)}
		c.backend = deploy.Operations{}.For(new(backend.Backend).As(access.Caller{Level: c.level}))
		for command := range commands {
			if got := c.refusal(command) == "" && !denied(&conn{srv: c.srv, backend: c.backend}, command); got != slices.Contains(allowed, command) {
				t.Errorf("level %v, %s: allowed is %v", c.level, command, got)
			}
		}
	}
}

// denied runs a command with a backend without parts, which panics if it reaches one.
func denied(c *conn, command string) bool {
	defer func() { _ = recover() }()
	a, _ := c.run(commands[command], api.RequestHeader{}, []byte{0x80}) // an empty map
	return errors.Is(a.err, api.ErrAuthRequired) && a.body == nil && a.afterReply == nil
}
