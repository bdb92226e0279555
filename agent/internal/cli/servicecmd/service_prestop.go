package servicecmd

import (
	"context"
	"flag"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/update"
)

// This file has the command that drains a host before a reboot or poweroff. The rule is in
// agent/internal/update/shutdown_drain.go, and its tests are in
// simulation/clusters/rollouts/shutdown_test.go.

func servicePreStopCommand() *cli.Command {
	return &cli.Command{
		Name:     "service pre-stop",
		Args:     "[options]",
		Synopsis: "Drain this host before it shuts down",
		Help: `Drain each instance of this agent if another instance can take its requests, and wait up to 25
seconds for the load balancers. Rollouts continue without this host. With the package, systemd runs this command at
each reboot and poweroff.

The drain lasts until the agent ends. If the host does not shut down after all, restart the agent.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) > 0 {
					return cli.Usagef("this command takes no arguments: it applies to all services of the node")
				}
				return r.Run(ctx, "Error draining the host", func(cl *client.Client) (any, string, error) {
					result, err := updateService(ctx, c, cl, api.ServiceUpdateRequest{Action: update.ActionPreStop}, nil)
					return result, "The host can shut down. If it does not, restart the agent.\n", err
				})
			}
		},
	}
}
