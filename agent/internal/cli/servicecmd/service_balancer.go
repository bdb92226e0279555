package servicecmd

import (
	"context"
	"flag"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
)

func serviceForgetBalancerCommand() *cli.Command {
	return &cli.Command{
		Name:     "service forget-balancer",
		Args:     "[options] node",
		Synopsis: "Stop waiting for a member's load balancers that are gone for good",
		Help: `Stop waiting for a member's load balancers in all updates and rollouts. Use this if these load
balancers get no more requests. Updates wait for a gossip-lbsync again as soon as it is connected
to its agent.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 || args[0] == "" {
					return cli.Usagef("name one member")
				}
				return r.Run(ctx, "Error forgetting load balancers", func(cl *client.Client) (any, string, error) {
					resp, err := cl.BalancerForget(ctx, args[0])
					names := output.Clean(strings.Join(resp.Names, ", "))
					return resp, fmt.Sprintf("Forgot the load balancers on %s: %s\n", output.Clean(args[0]), names), err
				})
			}
		},
	}
}
