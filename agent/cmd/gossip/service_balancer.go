package main

import (
	"context"
	"flag"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/client"
)

func serviceForgetBalancerCommand() *command {
	return &command{
		name:     "service forget-balancer",
		args:     "[options] node",
		synopsis: "Forget the load balancers of a member that are gone for good",
		help: `Make updates and rollouts on all members no longer wait for the load balancers of a member. Use it if
these load balancers get no more requests. A gossip-lbsync that runs, or starts later, is known again
as soon as it is connected to its agent.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 || args[0] == "" {
					return usagef("name one member")
				}
				return r.run(ctx, "Error forgetting load balancers", func(cl *client.Client) (any, string, error) {
					resp, err := cl.BalancerForget(ctx, args[0])
					names := clean(strings.Join(resp.Names, ", "))
					return resp, fmt.Sprintf("Forgot the load balancers on %s: %s\n", clean(args[0]), names), err
				})
			}
		},
	}
}
