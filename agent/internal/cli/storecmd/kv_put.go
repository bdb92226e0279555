package storecmd

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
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
an empty value, which replaces another value only with -if-version. The exit code is 0 when another
member has the value, too, or if there is no other live member.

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

				value, err := c.ReadValue(cli.ArgumentAt(args, 1))
				if err != nil {
					return err
				}
				if len(args) == 1 && strings.Contains(args[0], "=") {
					c.Warnf("the key is %q, and its value is empty; put a space between the key and the value", args[0])
				} else if len(args) == 1 && redirected(c.Stdin) {
					// The input is not read without -, because it may be that of a loop in a
					// script.
					c.Warnf("the value is empty, because standard input is read only with -, as in '%s'",
						c.User().Command("gossip kv put", phrase.Argument(args[0], "KEY"), "-"))
				}

				write := api.KVWrite{Key: args[0], Value: value, If: *o.version, Protect: *protect}
				return r.Run(ctx, "Error writing entry", func(cl *client.Client) (any, string, error) {
					return kvPut(ctx, c, cl, write, o)
				})
			}
		},
	}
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

// redirected reports whether an input is a pipe or a file.
func redirected(in io.Reader) bool {
	f, ok := in.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && (info.Mode().IsRegular() || info.Mode()&os.ModeNamedPipe != 0)
}
