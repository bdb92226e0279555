package cli

import (
	"cmp"
	"context"
	"flag"
	"runtime"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/x/buildinfo"
)

// Build describes this program. Its version is never "".
func (c *Env) Build() buildinfo.Info { return buildinfo.Read(c.Version, c.Commit) }

// VersionCommand returns the command 'gossip version'.
func VersionCommand() *Command {
	return &Command{
		Name:     "version",
		Args:     OnlyOptions,
		Synopsis: "Print the version",
		Help: `Print the version of gossip, the supported versions of Serf's protocols, the commit and the Go
version.`,
		Setup: func(c *Env, fs *flag.FlagSet) Action {
			form := FormatFlag(fs)
			return func(context.Context, []string) error {
				commit := cmp.Or(c.Build().Commit, "unknown")
				if *form == FormatJSON {
					return c.PrintJSON(map[string]any{
						"version":      c.Build().Version,
						"protocol":     map[string]int{"max": config.ProtocolMax, "min": config.ProtocolMin},
						"rpc_protocol": api.Version,
						"commit":       commit,
						"go":           runtime.Version(),
					})
				}
				// Scripts read the first two lines, which are Serf's.
				return c.Printf("gossip %s\nAgent Protocol: %d (Understands back to: %d)\nRPC Protocol: %d\nCommit: %s\nGo: %s\n",
					c.Build().Version, config.ProtocolMax, config.ProtocolMin, api.Version, commit, runtime.Version())
			}
		},
	}
}
