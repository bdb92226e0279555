package containercmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/containers"
	"github.com/gossip/gossip/agent/x/logqueue"
)

// gcPercent keeps the heap small. The watcher has about 1 MiB of live data, and Go's default lets any
// heap grow to 4 MiB.
const gcPercent = 50

func watchCommand() *cli.Command {
	return &cli.Command{
		Name:     "containers watch",
		Args:     cli.OnlyOptions,
		Synopsis: "Run the watcher; only for a service manager",
		Help: `Register and deregister the containers of this host until the command is stopped. The instances then
stay as they are. gossip-containers.service runs this command; to start that, use 'gossip containers on'.

The command needs Linux, access to Docker's socket, and the processes of the host, as does the agent.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			rpc := c.RPCFlags(fs)
			return func(ctx context.Context, _ []string) error {
				if runtime.GOOS != "linux" {
					return errors.New("only Linux can publish containers, because the agent must see their processes")
				}
				agent, err := rpc.Config()
				if err != nil {
					return err
				}
				if cli.OverSSH(agent.Addr) {
					return cli.Usagef("the watcher must run on the host of its agent")
				}

				// The watcher does one thing at a time, and further threads would only wake each other.
				runtime.GOMAXPROCS(1)
				debug.SetGCPercent(gcPercent)

				logqueue.SurviveBrokenPipe()
				out := logqueue.NewOutput(c.Stdout, func(text string) []byte { return fmt.Appendf(nil, "[WARN]  %s\n", text) })
				defer out.Close(cli.LogWait)
				log := hclog.New(&hclog.LoggerOptions{Output: out})

				return containers.Watch(ctx, containers.Config{
					Agent:  agent,
					Docker: containers.LocalDocker(),
					Log:    log,
					Ready: func() {
						if _, err := daemon.SdNotify(false, daemon.SdNotifyReady); err != nil {
							log.Warn("cannot notify the service manager", "err", err)
						}
					},
				})
			}
		},
	}
}
