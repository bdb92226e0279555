package servicecmd

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/describe"
	"github.com/gossip/gossip/agent/internal/cli/lookup"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/flags"
	"github.com/gossip/gossip/agent/x/suggest"
)

func serviceShowCommand() *cli.Command {
	return &cli.Command{
		Name:     "service show",
		Args:     "[options] id",
		Synopsis: "Show a service of this agent with its checks",
		Help: `Show a service of this agent with its checks, their latest results and output. If the service gets
no traffic, or its checks time out, the exit code is 1.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 {
					return cli.Usagef("name one service by its ID")
				}

				return r.Run(ctx, "Error showing service", func(cl *client.Client) (any, string, error) {
					services, err := cl.Services(ctx)
					if err != nil {
						return nil, "", err
					}
					i := slices.IndexFunc(services, func(s api.LocalService) bool { return s.ID == args[0] })
					if i < 0 {
						c.NoteScope(ctx, cl, "services")
						return nil, "", fmt.Errorf("there is no service %q on this agent%s ('%s' lists all)",
							args[0], flags.Suggest(args[0], lookup.InstanceIDs(services)),
							suggest.Command("gossip service ls"))
					}

					// decided has the same services in the same order, with the traffic that each
					// gets.
					decided, err := decideOwn(ctx, cl, services)
					if err != nil {
						return nil, "", err
					}
					if decided[i].Traffic != service.TrafficActive || decided[i].TimedOut {
						err = cli.ErrSilent
					}
					return services[i], serviceText(c.Style, decided[i], services[i]), err
				})
			}
		},
	}
}

// serviceText returns the output of 'service show': the instance, and each check with its output.
func serviceText(st output.Style, s describe.MemberService, local api.LocalService) string {
	var b strings.Builder
	b.WriteString(servicesText(st, []describe.MemberService{s}))
	keep := time.Duration(local.KeepCriticalFor)
	if s.KeepCritical && keep > 0 && time.Since(s.Since) < keep { // with a closed port, it is kept longer
		fmt.Fprintf(&b, "keep_critical: %v; until %s it gets traffic if no other instance can serve\n",
			keep, output.Clock(s.Since.Add(keep)))
	} else if keep > 0 {
		fmt.Fprintf(&b, "keep_critical: %v\n", keep)
	}

	for _, c := range local.Checks {
		since := "has not run yet"
		if !c.Since.IsZero() {
			since = "since " + output.Clock(c.Since)
		}
		fmt.Fprintf(&b, "\n%s: %s (%s %s): %s %s\n",
			output.Clean(c.ID), output.Clean(c.Name), c.Type, output.Clean(c.Target), c.Status, since)
		for line := range strings.Lines(strings.TrimSpace(c.Output)) {
			fmt.Fprintf(&b, "  %s\n", output.Clean(line))
		}
	}
	return b.String()
}
