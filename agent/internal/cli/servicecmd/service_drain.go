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
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/system/pipeline"
	"github.com/gossip/gossip/agent/service"
)

const switchTargets = `Give the ID of an instance, or the name of a service for all instances that it has on this agent now,
such as those of its containers. An ID wins over an equal name. Without either, the command applies to
all services of the node. The setting survives a restart of the agent.`

func serviceMaintenanceCommand() *cli.Command {
	return serviceSwitch("maintenance", "Stop or resume requests to a service for maintenance",
		`Take a service out of DNS and load balancers (on), or put it back (off). Meanwhile, the results of
its checks are hidden; with 'gossip service drain', they are not.

`+switchTargets,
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

`+switchTargets+`

With -wait, the command returns when the service gets no traffic (on), or when the load balancers use
it again (off). If 'on -wait' fails, the service is not drained.`, "draining", "accepting new clients")
}

// serviceSwitch returns the command 'service maintenance' or 'service drain', as name says. on and
// off are the words with which its output describes the two states.
func serviceSwitch(name, synopsis, help, on, off string) *cli.Command {
	return &cli.Command{
		Name:     "service " + name,
		Args:     "[options] [id|name] on|off",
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
					return cli.Usagef("write on or off, behind the ID or name of a service, or alone")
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
					own, _ := cl.Services(ctx) // an error must not prevent the order, and switchResult reports it
					ids := orderIDs(req.ID, own)
					if req.On {
						warnOfMovingKeys(c, own, ids, name)
					}

					var err error
					if wait {
						err = switchAndWait(ctx, c, cl, req, waitOptions)
					} else {
						err = switchEach(ctx, cl, req, ids)
					}
					if err != nil {
						return nil, "", err
					}
					return switchResult(ctx, c, cl, req, ids, name, what+" "+state+"\n")
				})
			}
		},
	}
}

// orderIDs returns the IDs for which the agent gets an order. The ID "" stands for the node. An unknown
// text is passed on, so that the agent refuses it.
func orderIDs(nameOrID string, own []api.LocalService) []string {
	instances := make([]service.Instance, len(own))
	for n, s := range own {
		instances[n] = s.Instance
	}
	if ids := definition.Named(nameOrID, instances); len(ids) > 0 {
		return ids
	}
	return []string{nameOrID}
}

// concerns reports whether an order for some IDs applies to an instance.
func concerns(ids []string, id string) bool {
	return slices.Contains(ids, "") || slices.Contains(ids, id)
}

// switchEach sends an order for each ID. A failure, such as a full disk, must not leave the other
// instances in traffic, so it tries all.
func switchEach(ctx context.Context, cl *client.Client, req api.ServiceMaintenanceRequest, ids []string) error {
	results, _ := pipeline.Map(ids, func(id string) (error, error) {
		one := req
		one.ID = id
		return cl.ServiceMaintenance(ctx, one), nil
	})

	var failed []string
	for n, err := range results {
		if err != nil {
			failed = append(failed, output.Clean(ids[n]))
		}
	}
	first := cmp.Or(results...)
	if first == nil || len(ids) == 1 {
		return first
	}
	return fmt.Errorf("for %d of %d instances (%s): %w", len(failed), len(ids), phrase.Some(failed), first)
}

// warnOfMovingKeys warns of each instance in an order whose keys twemproxy will move. order is
// "maintenance" or "drain".
func warnOfMovingKeys(c *cli.Env, own []api.LocalService, ids []string, order string) {
	for _, s := range own {
		if !concerns(ids, s.ID) || s.KeysMoveAfter == nil {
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
	ctx context.Context, c *cli.Env, cl *client.Client, req api.ServiceMaintenanceRequest, ids []string, order, success string,
) (any, string, error) {
	list, err := ownServices(ctx, cl)
	if err != nil {
		return nil, "", fmt.Errorf("the change was made, but its result cannot be read: %w", err)
	}
	list = slices.DeleteFunc(list, func(s describe.MemberService) bool { return !concerns(ids, s.ID) })
	text := success
	if !req.On {
		text = cmp.Or(stillOutText(list, req.ID, order, c.User()), success)
	}
	return map[string]any{"id": req.ID, order: req.On, "services": list}, text, nil
}
