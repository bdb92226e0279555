package storecmd

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/entries/diff"
)

func kvHistoryCommand() *cli.Command {
	return &cli.Command{
		Name:     "kv history",
		Args:     "[options] key",
		Synopsis: "Show the latest versions of a key",
		Help: `Show the latest versions of a key that this agent has seen, newest first. 'gossip kv diff' compares
them, and 'gossip kv rollback' restores one. On a terminal, each line has the start of the value.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			version := fs.Uint64("version", 0, "`VERSION`: print the value of this version")
			values := fs.Bool("values", false, "show the start of each value; on a terminal, -values=false hides it")
			*values = c.Terminal // the default, since the flags are parsed later

			return func(ctx context.Context, args []string) error {
				if len(args) != 1 {
					return cli.Usagef("name one key")
				}

				return r.Run(ctx, "Error reading history", func(cl *client.Client) (any, string, error) {
					entries, err := cl.KVHistory(ctx, args[0])
					if err != nil {
						return nil, "", err
					}

					if len(entries) == 0 && *version == 0 {
						c.Notef("%v", noKey(ctx, c, cl, args[0]))
					}
					if len(entries) == 0 || entries[0].Rollout != "" { // a rollout may be creating a missing key
						noteRollouts(ctx, c, cl, args[0], matchExactKey, noVersionShown)
					}

					if *version == 0 {
						return entries, versionsText(c.Style, entries, *values), nil
					}
					e, err := findVersion(entries, args[0], *version)
					return e, string(e.Value), err
				})
			}
		},
	}
}

func versionsText(st output.Style, entries []api.Entry, values bool) string {
	if !values || len(entries) == 0 {
		return entriesText(st, entries)
	}
	rows := entryRows(st, entries)
	for i, e := range entries {
		rows[i] = slices.Insert(rows[i], 5, valueStart(e))
	}
	return st.Table(rows, "KEY", "SIZE", "VERSION", "CHANGED", "WRITER", "VALUE", "STATE") + "\n"
}

// valueStart returns the first characters of a value in quotes.
func valueStart(e api.Entry) string {
	const most = 40
	switch {
	case e.Deleted:
		return "-"
	case utf8.RuneCount(e.Value) > most:
		return fmt.Sprintf("%.*q...", most, e.Value)
	}
	return fmt.Sprintf("%q", e.Value)
}

func versionText(e api.Entry) string {
	if e.Version == 0 {
		return "no entry"
	}
	return fmt.Sprintf("version %d (%s, %s)", e.Version, output.Clean(e.Writer), output.Clock(e.Time))
}

// kvDifference is the output of 'kv diff -format json'. A version is 0 for a deleted key or a file.
type kvDifference struct {
	Key  string `json:"key"`
	From uint64 `json:"from_version"`
	To   uint64 `json:"to_version"`
	Diff string `json:"diff"`
}

func kvDiffCommand() *cli.Command {
	return &cli.Command{
		Name:     "kv diff",
		Args:     "[options] key [@file|-]",
		Synopsis: "Show how a value has changed",
		Help: `Show the last change of a value as a unified diff. With @FILE or -, show what 'gossip kv put' with
that input would change. Equal values print nothing. The exit code is 0 in both cases.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			version := fs.Uint64("version", 0, "`VERSION`: compare with this version of 'gossip kv history'")
			return func(ctx context.Context, args []string) error {
				keyAndInput := len(args) == 2 && cli.IsInput(args[1])
				if len(args) != 1 && !keyAndInput {
					return cli.Usagef("name one key, and optionally @FILE or -")
				}

				return r.Run(ctx, "Error comparing values", func(cl *client.Client) (any, string, error) {
					d, err := kvDiff(ctx, c, cl, args[0], cli.ArgumentAt(args, 1), *version)
					noteRollouts(ctx, c, cl, args[0], matchExactKey, noVersionShown)
					return d, d.Diff, err
				})
			}
		},
	}
}

// kvDiff compares an earlier value of a key with the present one. With an input, it compares the
// present value, or that of version, with the input.
func kvDiff(ctx context.Context, c *cli.Env, cl *client.Client, key, input string, version uint64) (d kvDifference, err error) {
	var from, to api.Entry
	if input != "" && version == 0 {
		from, _, err = cl.KVGetStable(ctx, key)
	} else {
		var h keyHistory
		h, err = readHistory(ctx, cl, key)
		to = h.present
		if err == nil {
			from, err = h.earlier(version)
		}
	}
	name := key + ", " + versionText(to)
	if err == nil && input != "" {
		to = api.Entry{}
		name = input
		to.Value, err = c.ReadValue(input)
	}
	text := diff.Text(key+", "+versionText(from), from.Value, name, to.Value)
	return kvDifference{Key: key, From: from.Version, To: to.Version, Diff: text}, err
}
