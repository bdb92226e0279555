package sitescmd

import (
	"context"
	"flag"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/describe"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/x/suggest"
)

func sitesAcceptCommand() *cli.Command {
	return &cli.Command{
		Name:     "sites accept",
		Args:     "[options] site",
		Synopsis: "Let a rebuilt site replace its last copy",
		Help: `A gateway refuses an agent that does not know the members in the last copy of its site. If the
site was rebuilt or has moved to another cluster, run this command on one gateway. The services of that
cluster then replace the copy, and the other gateways follow.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 || args[0] == "" {
					return cli.Usagef("name one site")
				}
				name := strings.ToLower(args[0])
				return r.Run(ctx, "Error accepting the site", func(cl *client.Client) (any, string, error) {
					text := "Accepted the new cluster of " + output.Clean(name) + "; '" +
						suggest.Command("gossip sites") + "' shows when its copy is complete\n"
					err := cl.SiteAccept(ctx, name)
					return map[string]string{"site": name}, text, err
				})
			}
		},
	}
}

// addressProblems returns the lines of 'gossip sites' about what the copy of a site lacks.
func addressProblems(site api.Site) string {
	const most = 10
	var b strings.Builder
	for _, r := range site.Refused[:min(len(site.Refused), most)] {
		fmt.Fprintf(&b, "%s: %s\n", output.Clean(site.Name), describe.RefusedInstances(r))
	}
	if more := len(site.Refused) - most; more > 0 {
		fmt.Fprintf(&b, "%s: -format json lists %d more with such instances\n", output.Clean(site.Name), more)
	}
	return b.String()
}

// tokenWarnings names the links that copy all services.
func tokenWarnings(sites []api.Site) (list []string) {
	for _, site := range sites {
		for _, gateway := range site.Tokenless {
			list = append(list, fmt.Sprintf("%s: gateway %s: the link has no token, so it copies all services; "+
				"to limit that, set token_file", site.Name, gateway))
		}
	}
	return list
}
