package storecmd

import (
	"context"
	"flag"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

func kvPutCommand() *cli.Command {
	return &cli.Command{
		Name:     "kv put",
		Args:     "[options] key [value|@file|-]",
		Synopsis: "Write a value",
		Help: `Write the value of a key. @FILE reads the value from a file, - from standard input. The default is
an empty value, but a key with = or unread bytes on standard input require a value, such as "". An
empty value replaces another value only with -if-version. The exit code is 0 when another member has
the value, too, or when a single host has saved it.

With -wait, wait until all live members have the value and their entry handlers have succeeded,
and show the result of each member. If a member does not have the value, or if a handler has failed
or is still running at the time limit, the exit code is 1. It is also 1 if another write replaces the
value, or if this agent is isolated. Members that run Serf are ignored.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			o := kvWriteFlags(fs)
			protect := fs.Bool("protect", false, "let only rollouts change the key from now on, as 'gossip kv protect' does")

			return func(ctx context.Context, args []string) error {
				if err := cli.CheckWait(*o.wait, cli.ArgumentAt(args, 0), "key"); err != nil {
					return err
				}
				if len(args) == 0 || len(args) > 2 {
					return cli.Usagef("give a key and a value, @FILE, or -")
				}

				if len(args) == 1 {
					if err := checkValueOmitted(ctx, c, args[0]); err != nil {
						return err
					}
				}
				value, err := c.ReadValue(cli.ArgumentAt(args, 1))
				if err != nil {
					return err
				}

				write := api.KVWrite{Key: args[0], Value: value, If: *o.version, Protect: *protect}
				return r.Run(ctx, "Error writing entry", func(cl *client.Client) (any, string, error) {
					if err := cli.CheckNewKey(ctx, cl, write.Key); err != nil {
						return nil, "", err
					}
					return kvPut(ctx, c, cl, write, o)
				})
			}
		},
	}
}

// checkValueOmitted returns an error if a command line without a value seems to have one elsewhere.
func checkValueOmitted(ctx context.Context, c *cli.Env, key string) error {
	suggestion := func(key, value string) string {
		return c.User().Command("gossip kv put", phrase.Argument(key, "KEY"), value)
	}
	const ifIntended = `for an empty value, add ""`

	// The text after = may be a password, so the error does not repeat it.
	if name, _, found := strings.Cut(key, "="); found {
		return cli.Usagef("nothing was changed: put a space between the key and the value instead of =, as in '%s'; %s",
			suggestion(name, "VALUE"), ifIntended)
	}
	if c.HasUnreadInput(ctx) {
		return cli.Usagef("nothing was changed: standard input is read only with -, as in '%s'; %s",
			suggestion(key, "-"), ifIntended)
	}
	return nil
}

// kvPut is kvWrite, but replaces no value by an empty one without -if-version. That is what a failed
// command in a pipe leaves.
func kvPut(ctx context.Context, c *cli.Env, cl *client.Client, write api.KVWrite, o kvWriteOptions) (any, string, error) {
	if len(write.Value) == 0 && write.If == nil {
		old, _, err := cl.KVGetStable(ctx, write.Key)
		switch {
		case err != nil:
			// The agent may lack the key. A write waits a moment for the cluster, and can then decide.
			write.If = new(uint64)
		case old.Size > 0:
			return nil, "", fmt.Errorf("nothing was changed: the value is empty, and would replace %d bytes; "+
				"if that is intended, add -if-version %d", old.Size, old.Version)
		}
	}
	return kvWrite(ctx, c, cl, write, o)
}
