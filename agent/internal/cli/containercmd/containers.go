// Package containercmd has the command 'gossip containers', which publishes containers by their labels.
package containercmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"strconv"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/containers"
	"github.com/gossip/gossip/agent/internal/setup"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Containers returns the command 'gossip containers'.
func Containers() *cli.Command {
	return &cli.Command{
		Name:     "containers",
		Args:     "<command> [<args>]",
		Synopsis: "Publish Docker containers by their labels",
		Help: `Publish the Docker containers of this host by the labels of Registrator. Each published port of a
container with the label SERVICE_NAME becomes an instance with a health check.

    sudo gossip containers on
    docker run -d -p 8080 -l SERVICE_NAME=shop -l SERVICE_CHECK_HTTP=/health shop:3`,
		Subs: []*cli.Command{listCommand(), offCommand(), onCommand(), watchCommand()},
	}
}

func onCommand() *cli.Command {
	return &cli.Command{
		Name:     "containers on",
		Args:     cli.OnlyOptions,
		Synopsis: "Start publishing the containers of this host",
		Help: `Enable and start gossip-containers.service, which registers and deregisters containers as they come and
go. If it runs already, restart it. That does not interrupt traffic. The command never starts Docker.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			return func(ctx context.Context, _ []string) error {
				return r.Run(ctx, "Error turning containers on", func(cl *client.Client) (any, string, error) {
					if err := containers.CheckAgent(ctx, cl); err != nil {
						return nil, "", err
					}
					if err := setup.EnableWatcher(ctx); err != nil {
						return nil, "", err
					}
					text := "This host now publishes the containers that have the label SERVICE_NAME.\nTo see them, run: " +
						c.User().Command("gossip containers ls") + "\n"
					return map[string]bool{"on": true}, text, nil
				})
			}
		},
	}
}

func offCommand() *cli.Command {
	return &cli.Command{
		Name:     "containers off",
		Args:     cli.OnlyOptions,
		Synopsis: "Stop publishing containers, and deregister them",
		Help: `Stop and disable gossip-containers.service. Then drain the instances of all containers, wait until they
get no traffic, and deregister them, even the last ones of a service. The containers keep running.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			force := fs.Bool("force", false, "continue if load balancers do not confirm, or the agent appears isolated")
			return func(ctx context.Context, _ []string) error {
				return r.Run(ctx, "Error turning containers off", func(cl *client.Client) (any, string, error) {
					if err := setup.DisableWatcher(ctx); err != nil {
						return nil, "", err
					}
					ids, err := containers.Withdraw(ctx, cl, *force)
					if err != nil {
						return nil, "", fmt.Errorf("the watcher is off, but %w; repeat the command, if necessary with -force", err)
					}
					text := "This host no longer publishes containers. Deregistered " + output.Counted(len(ids), "instance") + ".\n"
					return map[string]any{"on": false, "deregistered": append([]string{}, ids...)}, text, nil
				})
			}
		},
	}
}

func listCommand() *cli.Command {
	return &cli.Command{
		Name:     "containers ls",
		Args:     cli.OnlyOptions,
		Synopsis: "List the containers of this host, and their instances",
		Help: `List each container of this host with its instances, or with the reason why it has none. The command
needs access to Docker. It changes nothing, so it also tests labels before 'gossip containers on'.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			return func(ctx context.Context, _ []string) error {
				return r.Run(ctx, "Error listing containers", func(cl *client.Client) (any, string, error) {
					rows, err := containers.Explain(ctx, cl, containers.LocalDocker())
					if errors.Is(err, os.ErrPermission) {
						err = fmt.Errorf("%w; run '%s'", err, suggest.Command("gossip containers ls"))
					}
					return rows, rowsText(c.Style, rows), err
				})
			}
		},
	}
}

func rowsText(st output.Style, rows []containers.Row) string {
	if len(rows) == 0 {
		return ""
	}
	table := make([][]string, len(rows))
	for n, row := range rows {
		address := "-"
		if row.Port != 0 {
			address = net.JoinHostPort(row.Address, strconv.Itoa(int(row.Port)))
		}
		status := row.Status
		if row.Drain {
			status += ", draining"
		}
		table[n] = []string{output.Clean(row.Container), cmp.Or(output.Clean(row.Service), "-"), address, status}
		if row.Reason != "" {
			table[n] = append(table[n], output.Clean(row.Reason))
		}
	}
	return st.Table(table, "CONTAINER", "SERVICE", "ADDRESS", "STATUS", "REASON") + "\n"
}
