package clustercmd

import (
	"context"
	"flag"
	"strings"

	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/hostsetup"
	"github.com/gossip/gossip/agent/internal/setup"
	"github.com/gossip/gossip/agent/x/invitation"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Init returns the command 'gossip init'.
// agent/internal/setup/plan.go decides what it changes on the host, and what it refuses.
func Init() *cli.Command {
	return &cli.Command{
		Name:     "init",
		Args:     "[options] NAME",
		Synopsis: "Create an encrypted cluster on this host",
		Help: `Create a cluster with this name and a new key, and print the join command for the other hosts.
That command contains the key, so keep it secret. Run init on one host only.

` + hostsetup.Help,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			opts := hostsetup.Flags(c, fs)
			form := cli.FormatFlag(fs)
			return func(ctx context.Context, args []string) error {
				switch {
				case invitation.Is(strings.Join(args, "")):
					return cli.Usagef("that is an invitation; use it with '%s'",
						suggest.Command("gossip join"))
				case len(args) != 1 || strings.TrimSpace(args[0]) == "":
					return cli.Usagef("give the cluster one name, such as prod")
				}
				if err := hostsetup.Complete(opts, &cli.RPCOptions{Env: c}); err != nil {
					return err
				}

				result, err := setup.Init(ctx, args[0], *opts)
				if err != nil {
					return cli.Failed("Error creating the cluster", err)
				}
				return hostsetup.PrintFounded(c, *form, result, *opts)
			}
		},
	}
}
