package servicecmd

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/describe"
	"github.com/gossip/gossip/agent/internal/cli/output"
)

func serviceMaintenanceCommand() *cli.Command {
	return serviceSwitch("maintenance", "Stop or resume requests to a service for maintenance",
		`Take a service out of DNS and load balancers (on), or put it back (off). Meanwhile, the results of
its checks are hidden; with 'gossip service drain', they are not. Without an ID, the command applies to all services of the node. The setting survives a restart of
the agent.`,
		"out of traffic", "back in traffic")
}

// serviceDrainCommand returns the command 'gossip service drain'.
// It is tested in agent/cmd/gossip/testdata/service.txtar.
// -wait is in agent/internal/update/drain.go, and is tested in
// examples/tests/underload/update_test.go.
func serviceDrainCommand() *cli.Command {
	return serviceSwitch("drain", "Drain a service, or end the drain",
		`Stop new requests to a service (on), or allow them again (off). The service finishes its present
requests. Unlike 'gossip service maintenance', this still shows the status of the checks.

Without an ID, the command applies to all services of the node. The setting survives a restart of
the agent.

With -wait, the command returns when the service gets no traffic (on), or when the load balancers use
it again (off). If 'on -wait' fails, the service is not drained.`, "draining", "accepting new clients")
}

// serviceSwitch returns the command 'service maintenance' or 'service drain', as name says. on and
// off are the words with which its output describes the two states.
func serviceSwitch(name, synopsis, help, on, off string) *cli.Command {
	return &cli.Command{
		Name:     "service " + name,
		Args:     "[options] [id] on|off",
		Synopsis: synopsis,
		Help:     help,
		Words:    []string{"on", "off"},
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			reason := ""
			wait := false
			force := false
			var waitOptions api.ServiceUpdateRequest
			if name == "maintenance" {
				fs.StringVar(&reason, "reason", "", "`TEXT`: reason, shown on all members")
				fs.BoolVar(&force, "force", false, "with off: also if the host has not installed the release of the service")
			} else {
				fs.BoolVar(&wait, "wait", false, "wait until the load balancers have applied the change")
				drainFlags(fs, &waitOptions, "with -wait: ")
			}

			return func(ctx context.Context, args []string) error {
				n := len(args)
				valid := (n == 1 || n == 2) && (args[n-1] == "on" || args[n-1] == "off")
				if !valid {
					return cli.Usagef("write on or off, behind the ID of a service or alone")
				}

				req := api.ServiceMaintenanceRequest{
					On:     args[len(args)-1] == "on",
					Drain:  name == "drain",
					Reason: reason,
					Force:  force,
				}

				// Without an ID, the command applies to all services.
				what := "All services of the node are"
				if len(args) == 2 {
					req.ID = args[0]
					what = output.Clean(args[0]) + " is"
				}
				state := off
				if req.On {
					state = on
				}

				if req.Drain {
					if err := checkWaitFlags(fs, wait, waitOptions); err != nil {
						return err
					}
				}
				return r.Run(ctx, "Error changing service", func(cl *client.Client) (any, string, error) {
					if req.On {
						warnOfMovingKeys(ctx, c, cl, req.ID, name)
					}
					if err := switchService(ctx, c, cl, req, wait, waitOptions); err != nil {
						return nil, "", err
					}
					return switchResult(ctx, c, cl, req, name, what+" "+state+"\n")
				})
			}
		},
	}
}

// warnOfMovingKeys warns of each instance with the ID whose keys twemproxy will move. An empty ID
// selects all. order is "maintenance" or "drain".
func warnOfMovingKeys(ctx context.Context, c *cli.Env, cl *client.Client, id, order string) {
	own, _ := cl.Services(ctx) // an error must not prevent the order, and switchResult reports it
	for _, s := range own {
		selected := id == "" || s.ID == id
		if !selected || s.KeysMoveAfter == nil {
			continue
		}
		c.Warnf("if the %s lasts over %v, twemproxy moves the keys of %s to other servers. "+
			"They move back when it ends, and writes made in the meantime are lost. "+
			"Without drain.timeout in its service block, gossip-lbsync keeps the keys of Redis in place",
			order, time.Duration(*s.KeysMoveAfter), output.Clean(s.ID))
	}
}

// switchResult returns the state of the services after an order, which is "maintenance" or "drain".
// The text is success, unless services still get no traffic after "off".
func switchResult(
	ctx context.Context, c *cli.Env, cl *client.Client, req api.ServiceMaintenanceRequest, order, success string,
) (any, string, error) {
	list, err := ownServices(ctx, cl)
	if err != nil {
		return nil, "", fmt.Errorf("the change was made, but its result cannot be read: %w", err)
	}
	list = slices.DeleteFunc(list, func(s describe.MemberService) bool { return req.ID != "" && s.ID != req.ID })
	text := success
	if !req.On {
		text = cmp.Or(stillOutText(list, req.ID, order, c.User()), success)
	}
	return map[string]any{"id": req.ID, order: req.On, "services": list}, text, nil
}
