package servicecmd

import (
	"context"
	"flag"
	"io"
	"math"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/install"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/x/suggest"
)

func serviceInstallCommand() *cli.Command {
	return &cli.Command{
		Name:     "service install",
		Args:     "[options] NAME",
		Synopsis: "Install a release; only for the files of 'service init'",
		Help: `This is the entry handler that 'gossip service init' sets up. To install a release, use
'gossip deploy'; to repeat an install, 'gossip deploy NAME -restart'.

Without options, it passes the release on standard input to the socket of the service. With them, it
answers one request on that socket, as root.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			var spec install.Spec
			port := fs.Uint("port", 0, "`PORT`: port of the service")
			fs.StringVar(&spec.Compose, "compose", "", "`FILE`: Compose file of the service")
			fs.Var((*cli.StringList)(&spec.Overrides), "override", "`FILE`: further Compose file; may be repeated")
			fs.Var((*cli.StringList)(&spec.Units), "unit", "`NAME`: systemd unit that the program restarts; may be repeated")
			fs.StringVar(&spec.Program, "run", "", "`PROGRAM`: program that installs a release")
			folderFlags(fs, &spec.Dir, &spec.FileMode)

			return func(ctx context.Context, args []string) error {
				bothInstallers := spec.Compose != "" && spec.Program != ""
				if len(args) != 1 || *port > math.MaxUint16 || bothInstallers {
					return cli.Usagef("name one service, and at most one of -compose and -run")
				}

				spec.Service = args[0]
				spec.Port = uint16(*port)
				if spec.Source() == "" { // without options, this is the entry handler of the agent
					return handleRelease(ctx, c, spec.Service)
				}

				// This is the installer, which runs as root. The name of its Compose project is not
				// an option, but saved in a file, so read that first.
				project, err := install.New(spec).SavedProject()
				if err != nil {
					return err
				}
				spec.Project = project
				return install.New(spec).Serve(ctx, c.Stdin, c.Stdout)
			}
		},
	}
}

// handleRelease runs as the agent's entry handler when the release of a service changes. The agent
// gives it the release on standard input, and the circumstances of the install (the order) in the
// environment. handleRelease passes both to the socket of the installer, which runs as root.
func handleRelease(ctx context.Context, c *cli.Env, name string) error {
	key := c.Getenv("GOSSIP_ENTRY_KEY")
	if key == "" {
		return cli.Usagef("only the agent runs this command; use '%s'",
			suggest.Command("gossip deploy"))
	}

	order := protocol.Order{
		Purpose:   protocol.Purpose(c.Getenv(protocol.EnvPurpose)),
		Rollout:   c.Getenv(protocol.EnvRollout),
		Force:     c.Getenv(protocol.EnvForce) == "true",
		AfterUndo: c.Getenv(protocol.EnvAfterUndo) == "true",
		Builds:    protocol.Builds(c.Getenv(protocol.EnvBuilds)),
		Alone:     c.Getenv(protocol.EnvAlone) == "true",
	}
	order.Timeout, _ = time.ParseDuration(c.Getenv(protocol.EnvTimeout)) // it is not set outside a deploy
	deleted := c.Getenv("GOSSIP_ENTRY_DELETED") == "true"

	if key != api.DeployKey(name) {
		return nil // the prefix of the handler also matches longer keys
	}
	if deleted {
		// The rollback of a service's first release has no value to return to, so it arrives as a
		// deletion. Any other deletion is ignored.
		if order.Purpose != protocol.ForRollback {
			return nil
		}
		return protocol.Request(ctx, protocol.SocketPath(name), order, nil)
	}

	value, err := io.ReadAll(io.LimitReader(c.Stdin, bundle.MaxValue+1))
	if err != nil {
		return err
	}
	if len(value) == 0 {
		return api.CheckRelease("") // an empty value is an invalid release, and must not count as a deletion
	}
	return protocol.Request(ctx, protocol.SocketPath(name), order, value)
}
