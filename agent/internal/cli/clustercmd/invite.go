package clustercmd

import (
	"context"
	"flag"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/x/invitation"
)

// Invite returns the command 'gossip invite'.
// It is tested in agent/cmd/gossip/testdata/init_join.txtar.
func Invite() *cli.Command {
	return &cli.Command{
		Name:     "invite",
		Args:     cli.OnlyOptions,
		Advice:   ": give each seed its own -seed",
		Synopsis: "Print an invitation for new hosts",
		Help: `Print an invitation to the cluster of this agent, with its present key and seeds. This works in every
encrypted cluster. On the new host, give it to 'gossip join -' on standard input.

An invitation is as secret as the key. It stays valid until its key is removed from the cluster.

With -new, make the invitation of a new cluster instead, without an agent, as for containers. Start the
agents with it, and run 'gossip cluster found' on one of them. Each run makes another key.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			var seeds cli.StringList
			fs.Var(&seeds, "seed",
				"`SEED`: seed for the invitation, in any form of retry_join; may be repeated (default: the agent chooses)")
			// name is nil without -new. An empty name must not print the invitation of a running
			// cluster.
			var name *string
			fs.Func("new", "`NAME`: make the invitation of a new cluster with this name; requires -seed", func(text string) error {
				name = &text
				return nil
			})

			return func(ctx context.Context, _ []string) error {
				if name != nil {
					return inviteNew(r, *name, seeds)
				}
				return r.Run(ctx, "Error inviting", func(cl *client.Client) (any, string, error) {
					resp, err := cl.Invite(ctx, api.InviteRequest{Seeds: seeds})
					return resp, resp.Invitation + "\n", err
				})
			}
		},
	}
}

// inviteNew runs "gossip invite -new": it prints the invitation of a new cluster, and needs no
// agent.
func inviteNew(r cli.Request, name string, seeds []string) error {
	switch {
	case slices.ContainsFunc(append([]string{name}, seeds...), invitation.Is):
		return cli.Usagef("an option has an invitation as its value")
	case strings.TrimSpace(name) == "":
		return cli.Usagef("give the cluster a name, such as -new prod")
	case len(seeds) == 0:
		return cli.Usagef("-new requires -seed, so that the agents can find each other")
	}
	for _, seed := range seeds {
		if _, err := config.ParseSeed(seed, config.DefaultBindPort); err != nil {
			return cli.Usagef("-seed: %v", err)
		}
	}

	inv, err := invitation.New(name, seeds)
	if err != nil {
		return cli.Usagef("%v", err)
	}
	text, err := inv.Encode()
	if err != nil {
		return err
	}
	return r.Env.Print(*r.Format, api.InviteResponse{Invitation: text, Cluster: name, Seeds: seeds}, text+"\n")
}
