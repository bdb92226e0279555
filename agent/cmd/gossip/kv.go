package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/flags"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/textfile"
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
			kvDiffCommand(),
			kvExportCommand(),
			kvFreezeCommand(),
			kvGetCommand(),
			kvHistoryCommand(),
			kvImportCommand(),
			kvListCommand(),
			kvProtectCommand(),
			kvPutCommand(),
			kvRemoveCommand(),
			kvRollbackCommand(),
			kvStatusCommand(),
			kvThawCommand(),
			kvUnprotectCommand(),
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
		help: `Print the value of a key, without a newline at the end. The exit code is 1 if the key does not exist.
A running rollout of the key is named on standard error.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 {
					return usagef("name one key")
				}

				return r.run(ctx, "Error reading entry", func(cl *client.Client) (any, string, error) {
					e, ok, err := cl.KVGet(ctx, args[0])
					if e.Protected && c.terminal {
						c.notef("%s", strings.TrimSpace(protectedText(e.Key)))
					}
					if err != nil {
						return nil, "", err
					}

					if !ok {
						err = c.noKey(ctx, cl, args[0])
					}
					if e.Rollout != "" || !ok { // a rollout may be creating the key that is missing
						c.noteRollouts(ctx, cl, args[0], matchExactKey, e.Version)
					}
					return e, string(e.Value), err
				})
			}
		},
	}
}

// noKey describes a key that does not exist. Only a terminal gets a suggestion, because a script that
// polls must not list the store each time.
func (c *cli) noKey(ctx context.Context, cl *client.Client, key string) error {
	similar := ""
	if c.terminal {
		similar = flags.Suggest(key, keyNames(ctx, cl, ""))
	}
	return fmt.Errorf("there is no key %q%s ('gossip kv ls' lists all)", key, similar)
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
or is still running at the time limit, the exit code is 1. So it is if another write replaces the
value, or if this agent is isolated. Members that run Serf are ignored.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			o := kvWriteFlags(fs)
			protect := fs.Bool("protect", false, "let only rollouts change the key from now on, as 'gossip kv protect' does")

			return func(ctx context.Context, args []string) error {
				if err := checkWait(*o.wait, argumentAt(args, 0), "key"); err != nil {
					return err
				}
				if len(args) == 0 || len(args) > 2 {
					return usagef("give a key and a value, @FILE, or -")
				}

				value, err := c.readValue(argumentAt(args, 1))
				if err != nil {
					return err
				}
				if len(args) == 1 && strings.Contains(args[0], "=") {
					c.warnf("the key is %q, and its value is empty; put a space between the key and the value", args[0])
				} else if len(args) == 1 && redirected(c.stdin) {
					// The input is not read without -, because it may be that of a loop in a
					// script.
					c.warnf("the value is empty, because standard input is read only with -, as in 'gossip kv put %s -'",
						phrase.Argument(args[0], "KEY"))
				}

				write := api.KVWrite{Key: args[0], Value: value, If: *o.version, Protect: *protect}
				return r.run(ctx, "Error writing entry", func(cl *client.Client) (any, string, error) {
					return c.kvPut(ctx, cl, write, o)
				})
			}
		},
	}
}

// argumentAt returns args[i], or "" if there are too few arguments.
func argumentAt(args []string, i int) string {
	if i < len(args) {
		return args[i]
	}
	return ""
}

// kvPut is kvWrite with a warning for an empty value, which is what a failed command in a pipe leaves.
func (c *cli) kvPut(ctx context.Context, cl *client.Client, write api.KVWrite, o kvWriteOptions) (any, string, error) {
	var old api.Entry
	if len(write.Value) == 0 {
		old, _, _ = cl.KVGet(ctx, write.Key) // the write may work even if this fails
	}

	resp, err := c.kvChange(ctx, cl, write, o)
	if err != nil {
		return nil, "", err
	}

	if old.Size > 0 && len(resp.Unchanged) == 0 {
		undo := "gossip kv rollback"
		if write.Protect || len(resp.Warnings)+len(resp.Superseded) > 0 { // rollouts manage this key
			undo = "gossip rollout start"
		}
		c.warnf("an empty value has replaced %d bytes; to undo that, run '%s' for %q", old.Size, undo, write.Key)
	}
	return c.kvResult(ctx, cl, write, resp, *o.wait)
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

func isInput(arg string) bool { return arg == "-" || strings.HasPrefix(arg, "@") }

// readValue returns the value that an argument of 'kv put' specifies.
func (c *cli) readValue(arg string) ([]byte, error) {
	if !isInput(arg) {
		return []byte(arg), nil
	}
	in, err := c.openInput(arg)
	if err != nil {
		return nil, fmt.Errorf("%w (to write a value that begins with @, use standard input)", err)
	}
	defer func() { _ = in.Close() }()
	value, err := io.ReadAll(io.LimitReader(in, kv.MaxValue+1))
	if len(value) > kv.MaxValue {
		return nil, kv.ErrValueSize
	}
	return value, err
}

// openInput opens FILE, @FILE, or with - standard input.
func (c *cli) openInput(arg string) (io.ReadCloser, error) {
	if arg == "-" {
		return io.NopCloser(c.stdin), nil
	}
	return textfile.Open(strings.TrimPrefix(arg, "@"))
}

// inputName names the input of openInput in errors.
func inputName(arg string) string {
	if arg == "-" {
		return "standard input"
	}
	return strings.TrimPrefix(arg, "@")
}

// kvWriteOptions are the options of commands that change a key.
type kvWriteOptions struct {
	wait    *time.Duration
	version **uint64 // *version is nil without -if-version
	force   *bool
}

func kvWriteFlags(fs *flag.FlagSet) kvWriteOptions {
	return kvWriteOptions{wait: waitFlag(fs), version: versionFlag(fs), force: forceFlag(fs)}
}

func forceFlag(fs *flag.FlagSet) *bool {
	return fs.Bool("force", false, "write even if the store is frozen or a key is protected; a token needs the level operate")
}

func (c *cli) warnUnsaved(reason string) {
	if reason != "" {
		c.warnf("the change was sent to the other members, but this agent cannot save it on its disk: %s", clean(reason))
	}
}

// kvWrite changes entries and, with -wait, waits for all members. text is empty if nothing was changed.
func (c *cli) kvWrite(
	ctx context.Context, cl *client.Client, write api.KVWrite, o kvWriteOptions,
) (value any, text string, err error) {
	resp, err := c.kvChange(ctx, cl, write, o)
	if err != nil {
		return nil, "", err
	}
	return c.kvResult(ctx, cl, write, resp, *o.wait)
}

// prefixTimeout limits the deletion of a prefix, which can have all keys of the store.
const prefixTimeout = 2 * time.Minute

// explainUnanswered adds to the error of a write without an answer that the write may still take
// effect. It returns other errors and nil as they are.
func explainUnanswered(err error, write api.KVWrite) error {
	if !errors.Is(err, client.ErrClosed) && !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, context.Canceled) {
		return err
	}
	what := "made the change"
	if write.Prefix {
		what = "deleted all these keys"
	}
	return fmt.Errorf("%w; the agent may have %s, or may still do so; check with 'gossip kv ls %s'",
		err, what, phrase.Argument(write.Key, "KEY"))
}

// kvChange sends one write and prints its warnings. With -wait, it writes only if the agent knows
// its cluster.
func (c *cli) kvChange(ctx context.Context, cl *client.Client, write api.KVWrite, o kvWriteOptions) (api.KVWriteResponse, error) {
	if *o.wait != 0 {
		if err := kvKnowsCluster(ctx, cl); err != nil {
			return api.KVWriteResponse{}, fmt.Errorf("nothing was changed: %w", err)
		}
	}
	if write.Prefix {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, prefixTimeout)
		defer cancel()
	}

	resp, err := cl.KVChange(ctx, api.KVWriteRequest{Writes: []api.KVWrite{write}, Force: *o.force})
	c.warnUnsaved(resp.Unsaved)
	c.warnSuperseded(resp.Superseded)
	c.warnAbout(resp.Warnings)
	return resp, explainUnanswered(err, write)
}

// kvResult describes a write that has succeeded. Unless wait is 0, it waits for all members.
func (c *cli) kvResult(
	ctx context.Context, cl *client.Client, write api.KVWrite, resp api.KVWriteResponse, wait time.Duration,
) (value any, text string, err error) {
	switch {
	case len(resp.Unchanged) > 0:
		text = fmt.Sprintf("Unchanged: %s has this value, version %d\n", clean(write.Key), resp.Entries[0].Version)
		hasRollout := c.noteRollouts(ctx, cl, write.Key, matchExactKey, noVersionShown)
		if hasRollout {
			wait = 0 // members that have the rollout's new value would never confirm this write
		}
	case len(resp.Entries) == 0 && !write.Prefix: // the key to delete does not exist
		if strings.HasSuffix(write.Key, "/") {
			c.notef("to delete all keys that begin with %q, add -recursive", write.Key)
		}
		return resp, "", c.noKey(ctx, cl, write.Key)
	case write.Prefix:
		c.warnOutsideFolder(write.Key, resp.Entries)
		text = fmt.Sprintf("Deleted %d entries\n", len(resp.Entries))
	case write.Delete:
		text = fmt.Sprintf("Deleted %s\n", clean(write.Key))
	default:
		text = fmt.Sprintf("Wrote %s, version %d\n", clean(write.Key), resp.Entries[0].Version)
	}
	if write.Protect {
		text += protectedText(write.Key)
	}
	if wait == 0 || len(resp.Entries) == 0 {
		return resp, text, nil
	}

	var report string
	if write.Prefix {
		value, report, err = c.awaitEqualStores(ctx, cl, wait)
	} else {
		value, report, err = c.awaitWritten(ctx, cl, write.Key, resp.Entries[0], wait)
	}
	return value, text + report, err
}

// awaitEqualStores waits until all members have the same entries. It returns their status as a
// value for JSON, and as text.
func (c *cli) awaitEqualStores(ctx context.Context, cl *client.Client, wait time.Duration) (any, string, error) {
	status, err := cl.KVStatus(ctx, api.KVStatusRequest{Wait: wait})
	if err != nil {
		return nil, "", notCompared(err)
	}
	if !status.OK {
		err = errSilent
	}
	return status, c.kvStatusText("", status), err
}

// awaitWritten waits until all members have the written version of a key, and have run their
// handlers. It returns their status as a value for JSON, and as text.
func (c *cli) awaitWritten(
	ctx context.Context, cl *client.Client, key string, written api.Entry, wait time.Duration,
) (any, string, error) {
	status, err := cl.KVStatus(ctx, api.KVStatusRequest{Key: key, Wait: wait, Handled: true, Version: written.Version})
	if err != nil {
		return nil, "", notCompared(err)
	}

	// Another write may have replaced the value during the wait.
	current := status.Entry
	replaced := current == nil || current.Version != written.Version || current.Writer != written.Writer
	if replaced {
		status.OK = false
		return status, replacedText(current), errSilent
	}

	handlerRan := slices.ContainsFunc(status.Members, func(m api.KVMember) bool { return len(m.Handlers) > 0 })
	if !status.OK {
		err = errSilent
	} else if !handlerRan {
		c.notef("no member has run a handler for %q", key)
	}
	return status, c.kvStatusText(key, status), err
}

// notCompared wraps an error of the wait that follows a successful write.
func notCompared(err error) error {
	return fmt.Errorf("the change was made, but the members could not be compared: %w", err)
}

// warnOutsideFolder names the deleted keys that a user who meant a folder does not expect: the
// prefix app also matches app2/a.
func (c *cli) warnOutsideFolder(prefix string, deleted []api.Entry) {
	folder := strings.TrimSuffix(prefix, "/") + "/"
	var others []string
	for _, e := range deleted {
		if !strings.HasPrefix(e.Key+"/", folder) {
			others = append(others, clean(e.Key))
		}
	}
	if len(others) > 0 && len(others) < len(deleted) {
		c.warnf("keys outside %q were deleted, too: %s; 'gossip kv rollback KEY' restores one",
			folder, strings.Join(others, ", "))
	}
}

func replacedText(now *api.Entry) string {
	if now == nil {
		return "The entry has disappeared from this agent while waiting\n"
	}
	return fmt.Sprintf("Another write has replaced this version while waiting: %s; see 'gossip kv history'\n", versionText(*now))
}

func kvRemoveCommand() *command {
	return &command{
		name:     "kv rm",
		args:     "[options] key",
		synopsis: "Delete a key, or all keys with a prefix",
		help:     "Delete a key. With -recursive, delete all keys with a prefix. With both options, -wait does not wait\nfor handlers.",
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			o := kvWriteFlags(fs)
			recursive := fs.Bool("recursive", false, "delete all keys that begin with KEY; for a folder, end KEY with /")
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 || args[0] == "" { // an unset variable of a script would delete everything
					return usagef("name one key")
				}
				if err := checkWait(*o.wait, args[0], "key"); err != nil {
					return err
				}
				write := api.KVWrite{Key: args[0], Delete: true, Prefix: *recursive, If: *o.version}
				return r.run(ctx, "Error deleting entry", func(cl *client.Client) (any, string, error) {
					return c.kvWrite(ctx, cl, write, o)
				})
			}
		},
	}
}

// versionFlag defines -if-version. Its result points to nil if the flag is not given.
func versionFlag(fs *flag.FlagSet) **uint64 {
	var version *uint64
	const usage = "`VERSION`: change the key only if it has this version on this agent; 0: only if it does not exist"
	fs.Func("if-version", usage, func(text string) error {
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
the change, the agent that wrote it, and whether the key is protected. Running rollouts are named on
standard error.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) > 1 {
					return usagef("give one prefix, or none to list all keys")
				}

				return r.run(ctx, "Error listing entries", func(cl *client.Client) (any, string, error) {
					prefix := argumentAt(args, 0)
					withValues := *r.format == formatJSON
					entries, err := cl.KVList(ctx, prefix, withValues)
					if entries == nil {
						entries = []api.Entry{}
					}

					if err == nil && len(entries) == 0 && len(args) > 0 {
						c.notef("no key begins with %q", args[0])
					}
					if err == nil {
						// Always ask for rollouts, because the list lacks a key that a rollout
						// creates.
						c.noteRollouts(ctx, cl, prefix, matchKeyPrefix, noVersionShown)
						c.noteScope(ctx, cl, "keys")
					}
					return entries, c.entriesText(entries), err
				})
			}
		},
	}
}

func (st style) entriesText(entries []api.Entry) string {
	if len(entries) == 0 {
		return ""
	}
	return st.table(st.entryRows(entries), "KEY", "SIZE", "VERSION", "CHANGED", "WRITER", "STATE") + "\n"
}

func (st style) entryRows(entries []api.Entry) [][]string {
	rows := make([][]string, len(entries))
	for i, e := range entries {
		size := fmt.Sprintf("%d bytes", e.Size)
		if e.Deleted {
			size = "deleted"
		}
		rows[i] = []string{clean(e.Key), size, strconv.FormatUint(e.Version, 10), clock(e.Time), clean(e.Writer)}
		if !st.terminal { // a rollout must not change the columns that scripts read
			e.Rollout = ""
		}
		if state := keyState(e.Protected, e.Rollout); state != "" {
			rows[i] = append(rows[i], state)
		}
	}
	return rows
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

				err := r.with(ctx, func(cl *client.Client) error {
					c.noteScope(ctx, cl, "keys")
					return c.printChanges(ctx, cl, argumentAt(args, 0), *r.format)
				})
				if errors.Is(err, context.Canceled) { // interrupted
					return nil
				}
				return failed("Error watching entries", err)
			}
		},
	}
}

// printChanges prints a line for each change of a key with the prefix, until the watch ends.
func (c *cli) printChanges(ctx context.Context, cl *client.Client, prefix string, form format) error {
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

			if form == formatJSON {
				err = c.printLine(e)
			} else {
				// The plain style has no header, which would not fit later lines.
				err = c.printf("%s", style{}.entriesText([]api.Entry{e}))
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

	for key, old := range known {
		if exists[key] || old.Deleted {
			continue
		}
		history, err := cl.KVHistory(ctx, key)
		if err != nil {
			return nil, err
		}

		switch {
		case len(history) > 0 && history[0].Deleted: // the newest version is a tombstone
			entries = append(entries, history[0])
		case len(history) == 0 || history[0].Version <= old.Version: // gone without a tombstone
			entries = append(entries, api.Entry{Key: key, Time: time.Now(), Deleted: true})
		default:
			// The key has been written again meanwhile.
		}
	}

	sort.Slice(entries, func(i, j int) bool { return entries[i].Version < entries[j].Version })
	return entries, nil
}
