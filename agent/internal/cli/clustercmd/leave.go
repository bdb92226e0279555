package clustercmd

import (
	"context"
	"flag"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Leave returns the command 'gossip leave'.
func Leave() *cli.Command {
	return &cli.Command{
		Name: "leave",
		Args: cli.OnlyOptions,
		Advice: ": only the agent itself leaves; for another member there is '" +
			suggest.Command("gossip force-leave") + "'",
		Synopsis: "Make the agent leave the cluster and exit",
		Help:     `Make a running agent leave the cluster and exit. The other members then list it as left, not as failed.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			return func(ctx context.Context, args []string) error {
				return r.Run(ctx, "Error leaving", func(cl *client.Client) (any, string, error) {
					warnOfLastCopy(ctx, c, cl)
					err := cl.Leave(ctx)
					return map[string]bool{"left": true}, "Graceful leave complete\n", err
				})
			}
		},
	}
}

// warnOfLastCopy warns if the agent reaches no other member, but has lost some. These can lack its latest
// entries. Errors do not matter here, because the leave reports them.
func warnOfLastCopy(ctx context.Context, c *cli.Env, cl *client.Client) {
	members, _ := cl.Members(ctx)
	count := map[string]int{}
	for _, m := range members {
		count[m.Status]++
	}
	if count[api.StatusAlive] == 1 && count[api.StatusFailed] > 0 {
		c.WarnAbout([]string{"all other members have failed, so they may lack the latest entries; " +
			"keep the data_dir of this agent, and start it when they are back"})
	}
}
