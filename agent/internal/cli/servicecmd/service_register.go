package servicecmd

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/x/textfile"
)

func serviceRegisterCommand() *cli.Command {
	return &cli.Command{
		Name:     "service register",
		Args:     "[options] [file|-]",
		Synopsis: "Register a service",
		Help: `Register a service with this agent, from options or from a file in the format of configuration
files. A file whose name ends in .hcl is read as HCL. Other files, and - for standard input, must be
JSON. With a data_dir, the registration survives a restart of the agent.

If a registered service has the same ID, it is replaced. To change a service of a configuration
file, edit that file.

With -external, the service belongs to no member and stays until 'gossip service rm', at any agent.
Use it for a managed database, for example. It needs an address, and has no checks.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			external := externalFlag(fs)

			// The flags so far also apply to a file. Those that follow describe the service.
			common := map[string]bool{}
			fs.VisitAll(func(f *flag.Flag) { common[f.Name] = true })
			fs.String("name", "", "`NAME`: name of the service")
			fs.String("id", "", "`ID`: ID of the instance, if the host has several instances of the service (default: the name)")
			fs.String("address", "", "`ADDRESS`: address of the service (default: the address of the member)")
			port := fs.Uint("port", 0, "`PORT`: port of the service")
			details := detailFlags(fs)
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
					return cli.Usagef("describe the service either in one file or with options")
				}

				var object any
				failure := "Error registering service"
				if len(args) == 1 {
					failure += " from " + cli.InputName(args[0])
					var err error
					if object, err = readDefinition(c, args[0]); err != nil {
						return err
					}
				} else {
					if fields["name"] == nil {
						return cli.Usagef("give a file, or at least -name")
					}
					fields["port"] = *port
					details.addTo(fields)
					if checks := checkDefinitions(*checkHTTP, *checkTCP, *interval); checks != nil {
						fields["checks"] = checks
					}
					object = fields
				}

				definition, err := json.Marshal(object)
				if err != nil {
					return err
				}
				return r.Run(ctx, failure, func(cl *client.Client) (any, string, error) {
					if *external != "" {
						resp, err := cl.ExternalRegister(ctx, api.ExternalRegisterRequest{
							Node:       *external,
							Definition: definition,
						})
						warnRegistered(c, resp, err)
						return resp, fmt.Sprintf("Registered %s on the external node %s\n",
							output.Clean(resp.ID), output.Clean(*external)), err
					}

					resp, err := cl.ServiceRegister(ctx, api.ServiceRegisterRequest{
						Definition:    definition,
						ReplaceChecks: true,
					})
					warnRegistered(c, resp, err)
					return resp, fmt.Sprintf("Registered %s\n", output.Clean(resp.ID)), err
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
func readDefinition(c *cli.Env, path string) (any, error) {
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

	in, err := c.OpenInput(path)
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
		return nil, oneService(cli.InputName(path))
	case err != nil:
		return nil, fmt.Errorf("cannot read the definition in %s: %w", cli.InputName(path), err)
	}
	return object, nil
}

// warnRegistered prints the warning of a registration that has succeeded.
func warnRegistered(c *cli.Env, resp api.ServiceRegisterResponse, err error) {
	if err == nil && resp.Warning != "" {
		c.Warnf("%s", output.Clean(resp.Warning))
	}
}
