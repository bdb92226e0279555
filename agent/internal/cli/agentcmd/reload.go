package agentcmd

import (
	"context"
	"flag"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
)

// Reload returns the command 'gossip reload'.
func Reload() *cli.Command {
	return &cli.Command{
		Name:     "reload",
		Args:     cli.OnlyOptions,
		Synopsis: "Make the agent read its configuration again",
		Help: `Make a running agent read its configuration files again, as SIGHUP does, and wait for the result.
If the agent refuses the new configuration, it keeps the old one, and the exit code is 1. If a changed
setting requires a restart, the agent applies all others, and the exit code is 1, too. A token needs
the level operate.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			return func(ctx context.Context, _ []string) error {
				return r.Run(ctx, "Error reloading the configuration", func(cl *client.Client) (any, string, error) {
					resp, err := cl.Reload(ctx, api.ReloadRequest{})
					for _, w := range resp.Warnings {
						c.Reportf("%s\n", output.Clean(w))
					}
					if len(resp.Restart) > 0 {
						c.Reportf("Error: these settings take effect only after a restart: %s (all others were reloaded)\n",
							output.Clean(strings.Join(resp.Restart, ", ")))
						return resp, "", cli.ErrSilent
					}
					return resp, "Configuration reloaded\n", err
				})
			}
		},
	}
}

// reloads passes the requests of clients to the goroutine that also handles SIGHUP.
type reloads chan chan<- reloadResult

// reloadResult is the result of a reload.
type reloadResult struct {
	resp api.ReloadResponse
	err  error
}

// Reload implements node.Reloader.
func (requests reloads) Reload(ctx context.Context) (api.ReloadResponse, error) {
	reply := make(chan reloadResult, 1)
	select {
	case requests <- reply:
		r := <-reply
		return r.resp, r.err
	case <-ctx.Done():
		return api.ReloadResponse{}, ctx.Err()
	}
}
