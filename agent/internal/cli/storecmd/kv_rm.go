package storecmd

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
)

func kvRemoveCommand() *cli.Command {
	return &cli.Command{
		Name:     "kv rm",
		Args:     "[options] key",
		Synopsis: "Delete a key, or all keys with a prefix",
		Help: `Delete a key. With -recursive, delete all keys with a prefix; -wait then does not wait for handlers.
If the prefix ends in the middle of a name, as app does for app2/a, nothing is deleted.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			o := kvWriteFlags(fs)
			recursive := fs.Bool("recursive", false, "delete all keys that begin with KEY; for a directory, end KEY with /")
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 || args[0] == "" { // an unset variable of a script would delete everything
					return cli.Usagef("name one key")
				}
				if err := cli.CheckWait(*o.wait, args[0], "key"); err != nil {
					return err
				}
				write := api.KVWrite{Key: args[0], Delete: true, Prefix: *recursive, If: *o.version}
				return r.Run(ctx, "Error deleting entry", func(cl *client.Client) (any, string, error) {
					if *recursive {
						if err := checkPrefix(ctx, cl, write.Key); err != nil {
							return nil, "", fmt.Errorf("nothing was deleted: %w", err)
						}
					}
					return kvWrite(ctx, c, cl, write, o)
				})
			}
		},
	}
}

// checkPrefix returns an error if a prefix looks like the name of a folder, but also matches keys
// outside of it. A prefix that ends in another character, such as tmp-, is meant as it is.
func checkPrefix(ctx context.Context, cl *client.Client, prefix string) error {
	last, _ := utf8.DecodeLastRuneInString(prefix)
	if !unicode.IsLetter(last) && !unicode.IsDigit(last) {
		return nil
	}

	const withData = false
	matches, err := cl.KVList(ctx, prefix, withData)
	if err != nil {
		return err
	}
	folder := prefix + "/"
	for _, e := range matches {
		if e.Key != prefix && !strings.HasPrefix(e.Key, folder) {
			return fmt.Errorf("%q also matches %q; to delete only the directory, write %q; "+
				"for other keys, end the prefix with their separator, such as -", prefix, e.Key, folder)
		}
	}
	return nil
}
