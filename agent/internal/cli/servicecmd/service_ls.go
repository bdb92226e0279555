package servicecmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/describe"
	"github.com/gossip/gossip/agent/internal/cli/lookup"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/filter"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/flags"
	"github.com/gossip/gossip/agent/x/suggest"
)

func serviceListCommand() *cli.Command {
	return &cli.Command{
		Name:     "service ls",
		Args:     "[options] [name]",
		Synopsis: "List the services of this agent, or of all members",
		Help: `List the services of this agent with their state. With -all, list the services of all members,
including external ones and those of tags. With a name, list only the instances of that service.

With -datacenter, list the services of a site as with -all. Another site has only the services that it
exports. If it is stale, there is a warning. If it is down, the command fails.

-filter takes an expression as in Consul, such as 'v2 in Tags and Status != passing'. The selectors
are Service, ID, Address, Port, Tags, Meta, Status, State and Traffic, and with -all also Node.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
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
					return cli.Usagef("give one name, or none to list all services")
				}
				selected, err := filter.Compile[serviceSelectors](*expression)
				if err != nil {
					return cli.Usagef("-filter: %v", err)
				}

				return r.Run(ctx, "Error listing services", func(cl *client.Client) (any, string, error) {
					if err := checkServiceScope(ctx, cl, datacenter, args); err != nil {
						return nil, "", err
					}

					if len(args) == 0 {
						c.NoteScope(ctx, cl, "services")
					}

					var list []describe.MemberService
					var listErr error
					allMembers := *all || datacenter != ""
					if allMembers {
						list, listErr = allServices(ctx, c, cl, datacenter)
					} else {
						list, listErr = ownServices(ctx, cl)
					}

					name := cli.ArgumentAt(args, 0)
					shown := []describe.MemberService{}
					for _, s := range list {
						matches, err := selected.Match(selectorsOf(s))
						if err != nil {
							return nil, "", err
						}
						if matches && (name == "" || strings.EqualFold(s.Name, name)) {
							shown = append(shown, s)
						}
					}

					filtered := name != "" || *expression != ""
					if listErr == nil && filtered && len(shown) == 0 {
						c.Notef("%s", noInstanceText(ctx, cl, name, list, allMembers))
					}
					return shown, servicesText(c.Style, shown), listErr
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
func noInstanceText(ctx context.Context, cl *client.Client, name string, list []describe.MemberService, all bool) string {
	names := lookup.ServiceNames(list)
	named := func(other string) bool { return strings.EqualFold(other, name) }
	if name == "" || slices.ContainsFunc(names, named) {
		return "no instance matches the filter"
	}
	if all {
		return fmt.Sprintf("there is no service %q%s", name, flags.Suggest(name, names))
	}
	names = append(names, lookup.AnyServiceNames(ctx, cl, "")...)
	if slices.ContainsFunc(names, named) {
		return fmt.Sprintf("%q runs only on other hosts; see '%s'",
			name, suggest.Command("gossip service ls -all", phrase.Argument(name, "NAME")))
	}
	return fmt.Sprintf("there is no service %q on this agent%s", name, flags.Suggest(name, names))
}

// servicesText returns a table of instances. In a list of only this agent's services, Node is empty,
// and the table has no column MEMBER.
func servicesText(st output.Style, list []describe.MemberService) string {
	if len(list) == 0 {
		return ""
	}
	rows := make([][]string, len(list))
	for i, s := range list {
		row := []string{
			output.Clean(s.Name),
			output.Clean(s.ID),
			describe.Endpoint(s.Instance),
			output.Clean(strings.Join(s.Tags, ",")),
			s.StatusText(),
		}
		if s.Output != "" {
			row = append(row, output.Clean(s.Output))
		}
		if s.Node != "" {
			row = append([]string{s.HostText()}, row...)
		}
		rows[i] = row
	}

	header := []string{"MEMBER", "SERVICE", "ID", "ADDRESS", "TAGS", "STATUS", "OUTPUT"}
	if list[0].Node == "" {
		header = header[1:]
	}
	return st.Table(rows, header...) + "\n"
}
