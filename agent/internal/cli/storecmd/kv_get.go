package storecmd

import (
	"context"
	"flag"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/lookup"
	"github.com/gossip/gossip/agent/x/flags"
	"github.com/gossip/gossip/agent/x/suggest"
)

func kvGetCommand() *cli.Command {
	return &cli.Command{
		Name:     "kv get",
		Args:     "[options] key",
		Synopsis: "Print a value",
		Help: `Print the value of a key, without a newline at the end. The exit code is 1 if the key does not exist.
A running rollout of the key is named on standard error.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 {
					return cli.Usagef("name one key")
				}

				return r.Run(ctx, "Error reading entry", func(cl *client.Client) (any, string, error) {
					e, ok, err := cl.KVGet(ctx, args[0])
					if e.Protected && c.Terminal {
						c.Notef("%s", strings.TrimSpace(protectedText(e.Key)))
					}
					if err != nil {
						return nil, "", err
					}

					if !ok {
						err = noKey(ctx, c, cl, args[0])
					}
					if e.Rollout != "" || !ok { // a rollout may be creating the key that is missing
						noteRollouts(ctx, c, cl, args[0], matchExactKey, e.Version)
					}
					return e, string(e.Value), err
				})
			}
		},
	}
}

// noKey describes a key that does not exist. Only a terminal gets a suggestion, because a script that
// polls must not list the store each time.
func noKey(ctx context.Context, c *cli.Env, cl *client.Client, key string) error {
	similar := ""
	if c.Terminal {
		similar = flags.Suggest(key, lookup.KeyNames(ctx, cl, ""))
	}
	return fmt.Errorf("there is no key %q%s ('%s' lists all)",
		key, similar, suggest.Command("gossip kv ls"))
}
