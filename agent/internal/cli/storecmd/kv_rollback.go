package storecmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/catalog/external"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

func kvRollbackCommand() *cli.Command {
	return &cli.Command{
		Name:     "kv rollback",
		Args:     "[options] key",
		Synopsis: "Restore an earlier value of a key",
		Help: `Write an earlier value of a key again, as a new version. This also undoes a deletion. The default is
the newest value that differs from the present one. 'gossip kv diff' shows the change that a rollback
undoes. If that change has itself restored the value before it, the rollback requires -version.

If the key changes in the meantime, nothing is written, and the exit code is 1.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			o := kvWriteFlags(fs)
			version := fs.Uint64("version", 0, "`VERSION`: restore this version of 'gossip kv history'")
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 || args[0] == "" {
					return cli.Usagef("name one key")
				}
				if err := cli.CheckWait(*o.wait, args[0], "key"); err != nil {
					return err
				}

				return r.Run(ctx, "Error restoring entry", func(cl *client.Client) (any, string, error) {
					return kvRollback(ctx, c, cl, args[0], *version, o)
				})
			}
		},
	}
}

// kvRollback writes the value of a version again. With the version 0, it undoes the last change.
func kvRollback(
	ctx context.Context, c *cli.Env, cl *client.Client, key string, version uint64, o kvWriteOptions,
) (any, string, error) {
	h, err := readHistory(ctx, cl, key)
	if err != nil {
		return nil, "", err
	}
	e, err := h.earlier(version)
	if err != nil {
		return nil, "", err
	}

	// If two operators undo the same mistake, the second would put the bad value back on all hosts.
	if version == 0 && h.lastChangeRestored() {
		return nil, "", fmt.Errorf("nothing was changed: %q is rolled back already, because %s has restored an earlier value; "+
			"to write the value of %s anyway, add -version %d", key, versionText(h.present), versionText(e), e.Version)
	}

	write := api.KVWrite{
		Key:   e.Key,
		Value: e.Value,
		Flags: e.Flags,
		If:    cmp.Or(*o.version, &h.present.Version), // by default, the key must not change meanwhile
	}
	value, text, err := kvWrite(ctx, c, cl, write, o)

	if errors.Is(err, api.ErrProtected) {
		err = fmt.Errorf("%w; '%s' rolls the previous value out",
			err, c.User().Command("gossip rollout undo", phrase.Argument(e.Key, "KEY")))
	}
	if errors.Is(err, api.ErrUncopied) {
		err = fmt.Errorf("%w; the rollback has taken effect here; to learn whether it lasts, repeat it with -version %d",
			err, e.Version)
	}
	written := text != ""
	if written && strings.HasPrefix(e.Key, external.Prefix) {
		c.Warnf("only this entry was restored; the node, services and checks below %s%s/ are separate entries",
			external.Prefix, output.Clean(external.NodeOf(e.Key)))
	}
	return value, fmt.Sprintf("Restored the value of %s\n%s", versionText(e), text), err
}
