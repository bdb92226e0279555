package storecmd

import (
	"context"
	"errors"
	"flag"
	"sort"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/system/pipeline"
)

func kvWatchCommand() *cli.Command {
	return &cli.Command{
		Name:     "kv watch",
		Args:     "[options] [prefix]",
		Synopsis: "Print changes as they happen",
		Help: `Print a line for each change of a key until interrupted. With a prefix, print only changes of keys
with this prefix. -format json also prints the values.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) > 1 {
					return cli.Usagef("give one prefix, or none to watch all keys")
				}

				err := r.With(ctx, func(cl *client.Client) error {
					c.NoteScope(ctx, cl, "keys")
					return printChanges(ctx, c, cl, cli.ArgumentAt(args, 0), *r.Format)
				})
				if errors.Is(err, context.Canceled) { // interrupted
					return nil
				}
				return cli.Failed("Error watching entries", err)
			}
		},
	}
}

// printChanges prints a line for each change of a key with the prefix, until the watch ends.
func printChanges(ctx context.Context, c *cli.Env, cl *client.Client, prefix string, form cli.Format) error {
	known := map[string]api.Entry{} // without values
	started := false
	return cl.KVWatch(ctx, prefix, func(entries []api.Entry, all bool) (err error) {
		// The first call has the existing entries, which are no changes. A later call with all
		// entries means that the agent had too many changes to report each one.
		first := !started
		started = true
		if all && !first {
			if entries, err = addDeletions(ctx, cl, known, entries); err != nil {
				return err
			}
		}

		for _, e := range entries {
			old := known[e.Key]
			known[e.Key] = api.Entry{Version: e.Version, Writer: e.Writer, Deleted: e.Deleted}
			unchanged := old.Version == e.Version && old.Writer == e.Writer && old.Deleted == e.Deleted
			if first || unchanged {
				continue
			}

			if form == cli.FormatJSON {
				err = c.PrintLine(e)
			} else {
				// The plain style has no header, which would not fit later lines.
				err = c.Printf("%s", entriesText(output.Style{}, []api.Entry{e}))
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// addDeletions finds the deletions that a watch has missed. If the agent has too many changes to
// report each one, it only lists the existing entries. addDeletions adds a deletion to that list for
// each known key that is gone. The result is sorted by version.
func addDeletions(
	ctx context.Context, cl *client.Client, known map[string]api.Entry, entries []api.Entry,
) ([]api.Entry, error) {
	exists := make(map[string]bool, len(entries))
	for _, e := range entries {
		exists[e.Key] = true
	}

	var gone []string
	for key, old := range known {
		if !exists[key] && !old.Deleted {
			gone = append(gone, key)
		}
	}
	deletions, err := pipeline.Map(gone, func(key string) (*api.Entry, error) {
		history, err := cl.KVHistory(ctx, key)
		switch {
		case err != nil:
			return nil, err
		case len(history) > 0 && history[0].Deleted: // the newest version is a tombstone
			return new(history[0]), nil
		case len(history) == 0 || history[0].Version <= known[key].Version: // gone without a tombstone
			return &api.Entry{Key: key, Time: time.Now(), Deleted: true}, nil
		}
		return nil, nil // the key has been written again meanwhile
	})
	if err != nil {
		return nil, err
	}
	for _, e := range deletions {
		if e != nil {
			entries = append(entries, *e)
		}
	}

	sort.Slice(entries, func(i, j int) bool { return entries[i].Version < entries[j].Version })
	return entries, nil
}
