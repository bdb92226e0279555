package storecmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/catalog/external"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/entries/diff"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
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

// findVersion returns a version that has a value.
func findVersion(history []api.Entry, key string, version uint64) (api.Entry, error) {
	i := slices.IndexFunc(history, func(e api.Entry) bool { return e.Version == version })
	switch {
	case i < 0:
		return api.Entry{}, fmt.Errorf("this agent has no version %d of %q; '%s' lists those that it keeps",
			version, key, suggest.Command("gossip kv history"))
	case history[i].Deleted:
		return api.Entry{}, fmt.Errorf("version %d of %q is a deletion, and has no value", version, key)
	}
	return history[i], nil
}

// kvEarlier returns the present entry of a key and an earlier one from its history. If the key does
// not exist, present has no version. If version is 0, earlier is the newest entry with another
// value.
func kvEarlier(ctx context.Context, cl *client.Client, key string, version uint64) (present, earlier api.Entry, err error) {
	present, exists, err := cl.KVGetStable(ctx, key)
	if err != nil {
		return present, earlier, err
	}
	history, err := cl.KVHistory(ctx, key)
	if err != nil {
		return present, earlier, err
	}

	// These are the versions with another value than the present one, newest first.
	var differing []api.Entry
	for _, e := range history {
		sameAsPresent := exists && e.Flags == present.Flags && bytes.Equal(e.Value, present.Value)
		if !e.Deleted && !sameAsPresent {
			differing = append(differing, e)
		}
	}

	if version != 0 {
		// Two concurrent writes can have the same version number. Search the differing values
		// first, to find the write that has lost the conflict, and not the present value.
		earlier, err = findVersion(append(differing, history...), key, version)
		return present, earlier, err
	}
	if len(differing) > 0 && !missesVersion(history, differing[0]) {
		return present, differing[0], nil
	}

	// Explain why the previous value is not known.
	switch {
	case len(differing) > 0:
		err = fmt.Errorf("this agent has missed a version of %q after %s; try another member, or choose one with -version",
			key, versionText(differing[0]))
	case present.Protected:
		err = fmt.Errorf("this agent has no earlier value of %q, and only 'gossip rollout start' changes this protected key", key)
	case len(history) == 0:
		err = fmt.Errorf("there is no key %q ('%s' lists all)", key, suggest.Command("gossip kv ls"))
	default:
		err = fmt.Errorf("this agent has no earlier value of %q; try another member, or import a backup", key)
	}
	return present, earlier, err
}

// missesVersion reports whether a history lacks a version that is newer than e.
func missesVersion(history []api.Entry, e api.Entry) bool {
	for _, later := range history {
		if later.Previous <= e.Version {
			continue
		}

		// A version from before the key was created again is a tombstone, which no history keeps.
		if !later.Deleted && later.Previous < later.Created {
			continue
		}
		if !slices.ContainsFunc(history, func(other api.Entry) bool { return other.Version == later.Previous }) {
			return true
		}
	}
	return false
}

func kvRollbackCommand() *cli.Command {
	return &cli.Command{
		Name:     "kv rollback",
		Args:     "[options] key",
		Synopsis: "Restore an earlier value of a key",
		Help: `Write an earlier value of a key again, as a new version. This also undoes a deletion. The default is
the newest value that differs from the present one, so a second rollback undoes the first.
'gossip kv diff' shows the change that a rollback undoes.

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
					present, e, err := kvEarlier(ctx, cl, args[0], *version)
					if err != nil {
						return nil, "", err
					}

					write := api.KVWrite{
						Key:   e.Key,
						Value: e.Value,
						Flags: e.Flags,
						If:    cmp.Or(*o.version, &present.Version), // by default, the key must not change meanwhile
					}
					value, text, err := kvWrite(ctx, c, cl, write, o)

					if errors.Is(err, api.ErrProtected) {
						err = fmt.Errorf("%w; '%s' rolls the previous value out",
							err, c.User().Command("gossip rollout undo", phrase.Argument(e.Key, "KEY")))
					}
					if errors.Is(err, api.ErrUncopied) {
						err = fmt.Errorf("%w; the rollback has taken effect here, so a plain repeat would undo it; "+
							"repeat it with -version %d", err, e.Version)
					}
					written := text != ""
					if written && strings.HasPrefix(e.Key, external.Prefix) {
						c.Warnf("only this entry was restored; the node, services and checks below %s%s/ are separate entries",
							external.Prefix, output.Clean(external.NodeOf(e.Key)))
					}
					return value, fmt.Sprintf("Restored the value of %s\n%s", versionText(e), text), err
				})
			}
		},
	}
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
		to, from, err = kvEarlier(ctx, cl, key, version)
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
