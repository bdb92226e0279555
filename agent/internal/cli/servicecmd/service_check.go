package servicecmd

import (
	"context"
	"flag"
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/service"
)

func serviceCheckCommand() *cli.Command {
	return &cli.Command{
		Name:     "service check",
		Args:     "[options] check passing|warning|critical",
		Synopsis: "Report the result of a ttl check to the agent",
		Help: `Report the result of a ttl check to the agent. If the next result does not arrive within the TTL, the
check becomes critical. 'gossip service show -format json ID' lists the IDs of checks, such as service:web.`,
		Words: []string{"passing", "warning", "critical"},
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			explanation := fs.String("output", "", "`TEXT`: explanation of the status")
			return func(ctx context.Context, args []string) error {
				if len(args) != 2 {
					return cli.Usagef("give the ID of a check and its status")
				}
				req := api.CheckUpdateRequest{ID: args[0], Status: service.Status(args[1]), Output: *explanation}
				return r.Run(ctx, "Error updating check", func(cl *client.Client) (any, string, error) {
					err := cl.CheckUpdate(ctx, req)
					return req, fmt.Sprintf("%s is %s\n", output.Clean(args[0]), output.Clean(args[1])), err
				})
			}
		},
	}
}
