package dnscmd

import (
	"context"
	"flag"

	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/setup"
)

func dnsFollowCommand() *cli.Command {
	return &cli.Command{
		Name:     "dns follow",
		Args:     cli.OnlyOptions,
		Synopsis: "Point the resolver that -dns has set up at the agent's DNS address",
		Help: `Make systemd-resolved ask the first loopback address in dns_addr, now and after each boot. The
packages run this command after each start of the agent. It requires root, and changes only the unit
that 'gossip init -dns' or 'gossip join -dns' has written.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			configDir := fs.String("config-dir", "", "`DIR`: settings of the agent (default /etc/gossip/agent.d)")

			return func(ctx context.Context, _ []string) error {
				moved, err := setup.FollowDNS(ctx, *configDir)
				if err != nil {
					return err
				}
				if !moved.IsValid() {
					return c.Printf("Nothing was changed.\n")
				}
				return c.Printf("gossip-dns.service now forwards to %s.\n", moved)
			}
		},
	}
}
