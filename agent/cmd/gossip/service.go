package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/flags"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/filter"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/textfile"
)

func serviceCommand() *command {
	return &command{
		name:     "service",
		args:     "<command> [<args>]",
		synopsis: "Register, list and control services with health checks",
		help: `Register, list and control the services of an agent. The agent runs their health checks and publishes
the results to all nodes. DNS, load balancers and Terraform use these results.

Set a service up with 'gossip service init'. You can also define services in configuration files, or
register them with 'gossip service register'.`,
		subs: []*command{
			serviceCheckCommand(),
			serviceDrainCommand(),
			serviceForgetBalancerCommand(),
			serviceInitCommand(),
			serviceInstallCommand(),
			serviceKeygenCommand(),
			serviceListCommand(),
			serviceMaintenanceCommand(),
			serviceRegisterCommand(),
			serviceRemoveCommand(),
			serviceShowCommand(),
			servicePreStopCommand(),
			serviceUndampCommand(),
			serviceUpdateCommand(),
		},
	}
}

func serviceRegisterCommand() *command {
	return &command{
		name:     "service register",
		args:     "[options] [file|-]",
		synopsis: "Register a service",
		help: `Register a service with this agent, from options or from a file in the format of configuration
files (HCL or JSON). The registration survives a restart of the agent.

If a registered service has the same ID, it is replaced. To change a service of a configuration
file, edit that file.

With -external, the service belongs to no member and stays until 'gossip service rm', at any agent.
Use it for a managed database, for example. It needs an address, and has no checks.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			external := externalFlag(fs)

			// The flags so far also apply to a file. Those that follow describe the service.
			common := map[string]bool{}
			fs.VisitAll(func(f *flag.Flag) { common[f.Name] = true })
			fs.String("name", "", "`NAME`: name of the service")
			fs.String("id", "", "`ID`: ID of the instance, if the host has several instances of the service (default: the name)")
			fs.String("address", "", "`ADDRESS`: address of the service (default: the address of the member)")
			port := fs.Uint("port", 0, "`PORT`: port of the service")
			var tags stringList
			fs.Var(&tags, "tag", "`TAG`: tag of the instance; may be repeated")
			checkHTTP := fs.String("check-http", "",
				"`URL`: check this URL, or this path at the address of the service; a status of 2xx is healthy")
			checkTCP := fs.String("check-tcp", "",
				"`[HOST:]PORT`: check this port, by default at the address of the service; an accepted connection is healthy")
			interval := fs.Duration("interval", 10*time.Second, "`TIME`: time between two checks (default 10s)")

			return func(ctx context.Context, args []string) error {
				// -name, -id and -address become fields of the definition only if they are given.
				fields := map[string]any{}
				describedByFlags := false
				fs.Visit(func(f *flag.Flag) {
					if !common[f.Name] {
						describedByFlags = true
					}
					if f.Name == "name" || f.Name == "id" || f.Name == "address" {
						fields[f.Name] = f.Value.String()
					}
				})
				if len(args) > 1 || (len(args) == 1 && describedByFlags) {
					return usagef("describe the service either in one file or with options")
				}

				var object any
				failure := "Error registering service"
				if len(args) == 1 {
					failure += " from " + inputName(args[0])
					var err error
					if object, err = c.readDefinition(args[0]); err != nil {
						return err
					}
				} else {
					if fields["name"] == nil {
						return usagef("give a file, or at least -name")
					}
					fields["port"] = *port
					if len(tags) > 0 {
						fields["tags"] = tags
					}
					if checks := checkDefinitions(*checkHTTP, *checkTCP, *interval); checks != nil {
						fields["checks"] = checks
					}
					object = fields
				}

				definition, err := json.Marshal(object)
				if err != nil {
					return err
				}
				return r.run(ctx, failure, func(cl *client.Client) (any, string, error) {
					if *external != "" {
						resp, err := cl.ExternalRegister(ctx, api.ExternalRegisterRequest{
							Node:       *external,
							Definition: definition,
						})
						c.warnRegistered(resp, err)
						return resp, fmt.Sprintf("Registered %s on the external node %s\n", clean(resp.ID), clean(*external)), err
					}

					resp, err := cl.ServiceRegister(ctx, api.ServiceRegisterRequest{
						Definition:    definition,
						ReplaceChecks: true,
					})
					c.warnRegistered(resp, err)
					return resp, fmt.Sprintf("Registered %s\n", clean(resp.ID)), err
				})
			}
		},
	}
}

// checkDefinitions returns the checks for -check-http and -check-tcp, or nil if both are empty.
func checkDefinitions(httpURL, tcpAddr string, interval time.Duration) (checks []any) {
	if httpURL != "" {
		checks = append(checks, map[string]any{"http": httpURL, "interval": interval.String()})
	}
	if tcpAddr != "" {
		checks = append(checks, map[string]any{"tcp": tcpAddr, "interval": interval.String()})
	}
	return checks
}

// readDefinition reads a service from a configuration file in HCL, or from JSON with or
// without the outer "service".
func (c *cli) readDefinition(path string) (any, error) {
	if config.IsHCL(path) {
		file := config.Default()
		if err := config.Load(&file, path); err != nil {
			return nil, err
		}
		if len(file.Services) != 1 || len(file.Checks) > 0 {
			return nil, oneService(path)
		}
		return file.Services[0], nil
	}

	in, err := c.openInput(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = in.Close() }()

	var object map[string]any
	text, err := textfile.Read(in, textfile.MaxSize)
	if err == nil {
		object, err = config.ServiceObject(text)
	}
	switch {
	case errors.Is(err, config.ErrNotOneService):
		return nil, oneService(inputName(path))
	case err != nil:
		return nil, fmt.Errorf("cannot read the definition in %s: %w", inputName(path), err)
	}
	return object, nil
}

func oneService(path string) error {
	return fmt.Errorf("%s must have one service and nothing else; the agent reads larger files with -config-file", path)
}

func serviceRemoveCommand() *command {
	return &command{
		name:       "service rm",
		formerName: "deregister",
		args:       "[options] id",
		synopsis:   "Delete a registered service",
		help: `Delete a service that was registered at run time, and its checks. To delete a service of a
configuration file, edit the file and reload the agent.

With -external, delete an external service, or without an ID the node with all its services.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			external := externalFlag(fs)
			return func(ctx context.Context, args []string) error {
				if *external != "" && len(args) <= 1 {
					return r.run(ctx, "Error deregistering service", func(cl *client.Client) (any, string, error) {
						return deregisterExternal(ctx, cl, api.ExternalDeregisterRequest{
							Node: *external,
							ID:   argumentAt(args, 0),
						})
					})
				}

				if len(args) != 1 {
					return usagef("name one service by its ID")
				}
				return r.run(ctx, "Error deregistering service", func(cl *client.Client) (any, string, error) {
					err := cl.ServiceDeregister(ctx, args[0])
					return map[string]string{"id": args[0]}, fmt.Sprintf("Deregistered %s\n", clean(args[0])), err
				})
			}
		},
	}
}

func serviceMaintenanceCommand() *command {
	return serviceSwitch("maintenance", "Stop or resume requests to a service for maintenance",
		`Take a service out of DNS and load balancers (on), or put it back (off). Meanwhile, the results of
its checks are hidden; with 'gossip service drain', they are not. Without an ID, the command applies to all services of the node. The setting survives a restart of
the agent.`,
		"out of traffic", "back in traffic")
}

func serviceDrainCommand() *command {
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
func serviceSwitch(name, synopsis, help, on, off string) *command {
	return &command{
		name:     "service " + name,
		args:     "[options] [id] on|off",
		synopsis: synopsis,
		help:     help,
		words:    []string{"on", "off"},
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			reason := ""
			wait := false
			force := false
			var waitOptions api.ServiceUpdateRequest
			if name == "maintenance" {
				fs.StringVar(&reason, "reason", "", "`TEXT`: reason, shown on all members")
				fs.BoolVar(&force, "force", false, "with off: also if the host has not installed the release of the service")
			} else {
				fs.BoolVar(&wait, "wait", false, "wait until the load balancers have followed")
				drainFlags(fs, &waitOptions, "with -wait: ")
			}

			return func(ctx context.Context, args []string) error {
				n := len(args)
				valid := (n == 1 || n == 2) && (args[n-1] == "on" || args[n-1] == "off")
				if !valid {
					return usagef("write on or off, behind the ID of a service or alone")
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
					what = clean(args[0]) + " is"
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
				return r.run(ctx, "Error changing service", func(cl *client.Client) (any, string, error) {
					if err := c.switchService(ctx, cl, req, wait, waitOptions); err != nil {
						return nil, "", err
					}
					return switchResult(ctx, cl, req, name, what+" "+state+"\n")
				})
			}
		},
	}
}

// switchResult returns the state of the services after an order, which is "maintenance" or "drain".
// The text is success, unless services still get no traffic after "off".
func switchResult(
	ctx context.Context, cl *client.Client, req api.ServiceMaintenanceRequest, order, success string,
) (any, string, error) {
	list, err := ownServices(ctx, cl)
	if err != nil {
		return nil, "", fmt.Errorf("the change was made, but its result cannot be read: %w", err)
	}
	list = slices.DeleteFunc(list, func(s memberService) bool { return req.ID != "" && s.ID != req.ID })
	text := success
	if !req.On {
		text = cmp.Or(stillOutText(list, req.ID, order), success)
	}
	return map[string]any{"id": req.ID, order: req.On, "services": list}, text, nil
}

func serviceCheckCommand() *command {
	return &command{
		name:     "service check",
		args:     "[options] check passing|warning|critical",
		synopsis: "Tell the agent the result of a ttl check",
		help: `Tell the agent the result of a ttl check. If the next result does not arrive within the TTL, the
check becomes critical. 'gossip service show -format json ID' lists the IDs of checks, such as service:web.`,
		words: []string{"passing", "warning", "critical"},
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			output := fs.String("output", "", "`TEXT`: explanation of the status")
			return func(ctx context.Context, args []string) error {
				if len(args) != 2 {
					return usagef("give the ID of a check and its status")
				}
				req := api.CheckUpdateRequest{ID: args[0], Status: service.Status(args[1]), Output: *output}
				return r.run(ctx, "Error updating check", func(cl *client.Client) (any, string, error) {
					err := cl.CheckUpdate(ctx, req)
					return req, fmt.Sprintf("%s is %s\n", clean(args[0]), clean(args[1])), err
				})
			}
		},
	}
}

func serviceListCommand() *command {
	return &command{
		name:     "service ls",
		args:     "[options] [name]",
		synopsis: "List the services of this agent, or of all members",
		help: `List the services of this agent with their state. With -all, list the services of all members,
including external ones and those of tags. With a name, list only the instances of that service.

With -datacenter, list the services of a site as with -all. Another site has only the services that it
exports. If it is stale, there is a warning. If it is down, the command fails.

-filter takes an expression as in Consul, such as 'v2 in Tags and Status != passing'. The selectors
are Service, ID, Address, Port, Tags, Meta, Status, State and Traffic, and with -all also Node.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			all := fs.Bool("all", false, "list the services of all members")
			var datacenter string
			fs.Func("datacenter", "`NAME`: list the services of this site; implies -all", func(name string) error {
				datacenter = strings.ToLower(name)
				if name == "" {
					return errors.New("name a site")
				}
				return nil
			})
			expression := fs.String("filter", "", "`EXPRESSION`: list only the instances that match")

			return func(ctx context.Context, args []string) error {
				if len(args) > 1 {
					return usagef("give one name, or none to list all services")
				}
				selected, err := filter.Compile[serviceSelectors](*expression)
				if err != nil {
					return usagef("-filter: %v", err)
				}

				return r.run(ctx, "Error listing services", func(cl *client.Client) (any, string, error) {
					if err := checkServiceScope(ctx, cl, datacenter, args); err != nil {
						return nil, "", err
					}

					if len(args) == 0 {
						c.noteScope(ctx, cl, "services")
					}

					var list []memberService
					var listErr error
					allMembers := *all || datacenter != ""
					if allMembers {
						list, listErr = c.allServices(ctx, cl, datacenter)
					} else {
						list, listErr = ownServices(ctx, cl)
					}

					name := argumentAt(args, 0)
					shown := []memberService{}
					for _, s := range list {
						matches, err := selected.Match(s.selectors())
						if err != nil {
							return nil, "", err
						}
						if matches && (name == "" || s.Name == name) {
							shown = append(shown, s)
						}
					}

					filtered := name != "" || *expression != ""
					if listErr == nil && filtered && len(shown) == 0 {
						c.notef("%s", noInstanceText(ctx, cl, name, list, allMembers))
					}
					return shown, c.servicesText(shown), listErr
				})
			}
		},
	}
}

// checkServiceScope returns an error if one of the services is outside the scope of the token.
// Without this check, the user would just get an empty list. datacenter is "" for this site.
func checkServiceScope(ctx context.Context, cl *client.Client, datacenter string, names []string) error {
	if err := cl.CheckServices(ctx, names...); err != nil {
		return err
	}
	if datacenter == "" || len(names) == 0 {
		return nil
	}
	return cl.CheckSite(ctx, datacenter, names...)
}

// noInstanceText explains why 'service ls' shows none of the instances in a list. all means that
// the list has the instances of all members, and not only those of the agent.
func noInstanceText(ctx context.Context, cl *client.Client, name string, list []memberService, all bool) string {
	names := serviceNames(list)
	if name == "" || slices.Contains(names, name) {
		return "no instance matches the filter"
	}
	if all {
		return fmt.Sprintf("there is no service %q%s", name, flags.Suggest(name, names))
	}
	names = append(names, anyServiceNames(ctx, cl, "")...)
	if slices.Contains(names, name) {
		return fmt.Sprintf("%q runs only on other hosts; see 'gossip service ls -all %s'", name, phrase.Argument(name, "NAME"))
	}
	return fmt.Sprintf("there is no service %q on this agent%s", name, flags.Suggest(name, names))
}

// servicesText returns a table of instances. In a list of only this agent's services, Node is empty,
// and the table has no column MEMBER.
func (st style) servicesText(list []memberService) string {
	if len(list) == 0 {
		return ""
	}
	rows := make([][]string, len(list))
	for i, s := range list {
		row := []string{clean(s.Name), clean(s.ID), endpoint(s.Instance), clean(strings.Join(s.Tags, ",")), s.status()}
		if s.Output != "" {
			row = append(row, clean(s.Output))
		}
		if s.Node != "" {
			row = append([]string{s.host()}, row...)
		}
		rows[i] = row
	}

	header := []string{"MEMBER", "SERVICE", "ID", "ADDRESS", "TAGS", "STATUS", "OUTPUT"}
	if list[0].Node == "" {
		header = header[1:]
	}
	return st.table(rows, header...) + "\n"
}

// serviceState describes the state of a service, such as
// "web: critical for 12s: Service 'web' check: connection refused".
func serviceState(i service.Instance, now time.Time) string {
	text := clean(i.ID) + ": " + string(i.Status)
	if !i.Since.IsZero() {
		text += " for " + roughly(now.Sub(i.Since))
	}
	if i.Drain {
		text += ", draining"
	}
	if i.Flapping {
		text += ", flapping"
	}
	if i.Output != "" {
		text += ": " + clean(i.Output)
	}
	return text
}

func endpoint(i service.Instance) string {
	return clean(i.Address) + ":" + strconv.Itoa(int(i.Port))
}

func serviceShowCommand() *command {
	return &command{
		name:     "service show",
		args:     "[options] id",
		synopsis: "Show a service of this agent with its checks",
		help: `Show a service of this agent with its checks, their latest results and output. If the service gets
no traffic, or its checks time out, the exit code is 1.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 {
					return usagef("name one service by its ID")
				}

				return r.run(ctx, "Error showing service", func(cl *client.Client) (any, string, error) {
					services, err := cl.Services(ctx)
					if err != nil {
						return nil, "", err
					}
					i := slices.IndexFunc(services, func(s api.LocalService) bool { return s.ID == args[0] })
					if i < 0 {
						c.noteScope(ctx, cl, "services")
						return nil, "", fmt.Errorf("there is no service %q on this agent%s ('gossip service ls' lists all)",
							args[0], flags.Suggest(args[0], instanceIDs(services)))
					}

					// decided has the same services in the same order, with the traffic that each
					// gets.
					decided, err := decideOwn(ctx, cl, services)
					if err != nil {
						return nil, "", err
					}
					if decided[i].Traffic != service.TrafficActive || decided[i].TimedOut {
						err = errSilent
					}
					return services[i], c.serviceText(decided[i], services[i]), err
				})
			}
		},
	}
}

// serviceText returns the output of 'service show': the instance, and each check with its output.
func (st style) serviceText(s memberService, local api.LocalService) string {
	var b strings.Builder
	b.WriteString(st.servicesText([]memberService{s}))
	if keep := time.Duration(local.KeepCriticalFor); s.KeepCritical && keep > 0 {
		fmt.Fprintf(&b, "keep_critical: %v; until %s it gets traffic if no other instance can serve\n",
			keep, clock(s.Since.Add(keep)))
	} else if keep > 0 {
		fmt.Fprintf(&b, "keep_critical: %v\n", keep)
	}

	for _, c := range local.Checks {
		since := "has not run yet"
		if !c.Since.IsZero() {
			since = "since " + clock(c.Since)
		}
		fmt.Fprintf(&b, "\n%s: %s (%s %s): %s %s\n", clean(c.ID), clean(c.Name), c.Type, clean(c.Target), c.Status, since)
		for line := range strings.Lines(strings.TrimSpace(c.Output)) {
			fmt.Fprintf(&b, "  %s\n", clean(line))
		}
	}
	return b.String()
}
