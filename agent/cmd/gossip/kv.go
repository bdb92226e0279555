package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

func kvCommand() *command {
	return &command{
		name:     "kv",
		args:     "<command> [<args>]",
		synopsis: "Read and write the replicated key-value store",
		help: `Read and write the key-value store of the cluster. It is replicated to every agent. An agent
that was down gets the changes when it returns.

Keys are paths such as app/timeout, of up to 512 bytes. Values have up to 512 KiB. If two agents
change a key at the same time, the newer value wins on all agents.`,
		subs: []*command{
			kvExportCommand(),
			kvFreezeCommand(),
			kvGetCommand(),
			kvHistoryCommand(),
			kvImportCommand(),
			kvListCommand(),
			kvPutCommand(),
			kvRemoveCommand(),
			kvStatusCommand(),
			kvThawCommand(),
			kvVerifyCommand(),
			kvWatchCommand(),
		},
	}
}

func kvGetCommand() *command {
	return &command{
		name:     "kv get",
		args:     "[options] key",
		synopsis: "Print a value",
		help:     "Print the value of a key, without a newline at the end. The exit code is 1 if the key does not exist.",
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 {
					return usagef("name one key")
				}
				return r.run(ctx, "Error reading entry", func(cl *client.Client) (any, string, error) {
					e, ok, err := cl.KVGet(ctx, args[0])
					if err == nil && !ok {
						err = fmt.Errorf("there is no key %q ('gossip kv ls' lists all)", args[0])
					}
					return e, string(e.Value), err
				})
			}
		},
	}
}

func kvPutCommand() *command {
	return &command{
		name:     "kv put",
		args:     "[options] key [value|@file|-]",
		synopsis: "Write a value",
		help: `Write the value of a key. @FILE reads the value from a file, - from standard input. The default is
an empty value.

With -wait, wait until all live members have the value and their entry handlers have succeeded,
and show the result of each member. If a member does not have the value, or if a handler has failed
or is still running at the time limit, the exit code is 1. Members that run Serf are ignored.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			wait := waitFlag(fs)
			version := versionFlag(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) == 0 || len(args) > 2 {
					return usagef("give a key and a value, @FILE, or -")
				}
				if err := checkWait(*wait, args[0], "key"); err != nil {
					return err
				}
				value, err := c.readValue(append(args, "")[1])
				if err != nil {
					return err
				}
				write := api.KVWrite{Key: args[0], Value: value, If: *version}
				return r.run(ctx, "Error writing entry", func(cl *client.Client) (any, string, error) {
					return c.kvWrite(ctx, cl, write, *wait)
				})
			}
		},
	}
}

// readValue returns the value that an argument of 'kv put' specifies.
func (c *cli) readValue(arg string) ([]byte, error) {
	if arg != "-" && !strings.HasPrefix(arg, "@") {
		return []byte(arg), nil
	}
	in, err := c.openInput(arg)
	if err != nil {
		return nil, fmt.Errorf("%w (to write a value that begins with @, use standard input)", err)
	}
	defer func() { _ = in.Close() }()
	// One byte more than allowed, so that the agent rejects a value that is too large.
	return io.ReadAll(io.LimitReader(in, 512<<10+1))
}

// openInput opens FILE, @FILE, or with - standard input.
func (c *cli) openInput(arg string) (io.ReadCloser, error) {
	if arg == "-" {
		return io.NopCloser(c.stdin), nil
	}
	return os.Open(strings.TrimPrefix(arg, "@"))
}

// kvWrite changes entries and, if wait is not 0, waits for all members.
func (c *cli) kvWrite(ctx context.Context, cl *client.Client, write api.KVWrite, wait time.Duration) (value any, text string, err error) {
	resp, err := cl.KVWrite(ctx, write)
	if err != nil {
		return nil, "", err
	}
	if resp.Unsaved != "" {
		fmt.Fprintf(c.stderr, "warning: the change was sent to the other members, but this agent cannot save it on its disk: %s\n", clean(resp.Unsaved))
	}
	switch {
	case len(resp.Entries) == 0 && !write.Prefix:
		return resp, "", fmt.Errorf("there is no key %q", write.Key)
	case write.Prefix:
		text = fmt.Sprintf("Deleted %d entries\n", len(resp.Entries))
	case write.Delete:
		text = fmt.Sprintf("Deleted %s\n", clean(write.Key))
	default:
		text = fmt.Sprintf("Wrote %s, version %d\n", clean(write.Key), resp.Entries[0].Version)
	}
	if wait == 0 || len(resp.Entries) == 0 {
		return resp, text, nil
	}
	req := api.KVStatusRequest{Key: write.Key, Wait: wait, Handled: true}
	if write.Prefix {
		req = api.KVStatusRequest{Wait: wait}
	}
	status, err := cl.KVStatus(ctx, req)
	if err == nil && !status.OK {
		err = errSilent
	}
	return status, text + kvStatusText(req.Key, status), err
}

func kvRemoveCommand() *command {
	return &command{
		name:     "kv rm",
		args:     "[options] key",
		synopsis: "Delete a key, or all keys with a prefix",
		help:     "Delete a key. With -recursive, delete all keys with a prefix. With both options, -wait does not wait\nfor handlers.",
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			wait := waitFlag(fs)
			version := versionFlag(fs)
			recursive := fs.Bool("recursive", false, "delete all keys that begin with KEY")
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 || args[0] == "" { // an unset variable of a script would delete everything
					return usagef("name one key")
				}
				if err := checkWait(*wait, args[0], "key"); err != nil {
					return err
				}
				write := api.KVWrite{Key: args[0], Delete: true, Prefix: *recursive, If: *version}
				return r.run(ctx, "Error deleting entry", func(cl *client.Client) (any, string, error) {
					return c.kvWrite(ctx, cl, write, *wait)
				})
			}
		},
	}
}

// versionFlag defines -if-version. The pointer it returns is nil if the flag is not given.
func versionFlag(fs *flag.FlagSet) **uint64 {
	var version *uint64
	fs.Func("if-version", "`VERSION`: change the key only if it has this version on this agent; 0: only if it does not exist", func(text string) error {
		v, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			return errors.New("want a number, as 'gossip kv ls' shows it")
		}
		version = &v
		return nil
	})
	return &version
}

func kvListCommand() *command {
	return &command{
		name:     "kv ls",
		args:     "[options] [prefix]",
		synopsis: "List keys",
		help: `List all keys, or the keys with a prefix. The columns are: key, size of the value, version, time of
the change, and the agent that wrote it.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) > 1 {
					return usagef("give one prefix, or none to list all keys")
				}
				return r.run(ctx, "Error listing entries", func(cl *client.Client) (any, string, error) {
					entries, err := cl.KVList(ctx, strings.Join(args, ""), *r.format == formatJSON)
					if entries == nil {
						entries = []api.Entry{}
					}
					return entries, entriesText(entries), err
				})
			}
		},
	}
}

func entriesText(entries []api.Entry) string {
	if len(entries) == 0 {
		return ""
	}
	rows := make([][]string, len(entries))
	for i, e := range entries {
		size := fmt.Sprintf("%d bytes", e.Size)
		if e.Deleted {
			size = "deleted"
		}
		rows[i] = []string{clean(e.Key), size, strconv.FormatUint(e.Version, 10), clock(e.Time), clean(e.Writer)}
	}
	return columns(rows) + "\n"
}

func kvHistoryCommand() *command {
	return &command{
		name:     "kv history",
		args:     "[options] key",
		synopsis: "Show the latest versions of a key",
		help: `Show the latest versions of a key, newest first. The agent keeps them in memory: old versions are
dropped when it restarts, or after many changes.

To restore version N: gossip kv history -version N KEY | gossip kv put KEY -`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			version := fs.Uint64("version", 0, "`VERSION`: print the value of this version")
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 {
					return usagef("name one key")
				}
				return r.run(ctx, "Error reading history", func(cl *client.Client) (any, string, error) {
					entries, err := cl.KVHistory(ctx, args[0])
					if err != nil || *version == 0 {
						return entries, entriesText(entries), err
					}
					for _, e := range entries {
						if e.Version == *version {
							return e, string(e.Value), nil
						}
					}
					return nil, "", fmt.Errorf("this agent has no version %d of %q any more", *version, args[0])
				})
			}
		},
	}
}

func kvWatchCommand() *command {
	return &command{
		name:     "kv watch",
		args:     "[options] [prefix]",
		synopsis: "Print changes as they happen",
		help: `Print a line for each change of a key until interrupted. With a prefix, print only changes of keys
with this prefix. -format json also prints the values.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) > 1 {
					return usagef("give one prefix, or none to watch all keys")
				}
				var known map[string]api.Entry // without values
				err := r.with(ctx, func(cl *client.Client) error {
					return cl.KVWatch(ctx, strings.Join(args, ""), func(entries []api.Entry, all bool) (err error) {
						first := known == nil // the first call has the existing entries
						if first {
							known = map[string]api.Entry{}
						} else if all {
							if entries, err = addDeletions(ctx, cl, known, entries); err != nil {
								return err
							}
						}
						for _, e := range entries {
							old := known[e.Key]
							known[e.Key] = api.Entry{Version: e.Version, Deleted: e.Deleted}
							if first || old.Version == e.Version {
								continue
							}
							if *r.format == formatJSON {
								err = c.printLine(e)
							} else {
								err = c.printf("%s", entriesText([]api.Entry{e}))
							}
							if err != nil {
								return err
							}
						}
						return nil
					})
				})
				if errors.Is(err, context.Canceled) { // interrupted
					return nil
				}
				return failed("Error watching entries", err)
			}
		},
	}
}

// addDeletions adds the keys that were deleted while the agent had too many changes to report each one. entries are all that exist.
func addDeletions(ctx context.Context, cl *client.Client, known map[string]api.Entry, entries []api.Entry) ([]api.Entry, error) {
	exists := make(map[string]bool, len(entries))
	for _, e := range entries {
		exists[e.Key] = true
	}
	for key, old := range known {
		if exists[key] || old.Deleted {
			continue
		}
		history, err := cl.KVHistory(ctx, key)
		if err != nil {
			return nil, err
		}
		if len(history) > 0 && history[0].Deleted {
			entries = append(entries, history[0])
		}
	}
	sort.Slice(entries, func(i, j int) bool { return entries[i].Version < entries[j].Version })
	return entries, nil
}
