package storecmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

// kvWriteOptions are the options of commands that change a key.
type kvWriteOptions struct {
	wait    *time.Duration
	version **uint64 // *version is nil without -if-version
	force   *bool
}

func kvWriteFlags(fs *flag.FlagSet) kvWriteOptions {
	return kvWriteOptions{wait: cli.WaitFlag(fs), version: versionFlag(fs), force: forceFlag(fs)}
}

func forceFlag(fs *flag.FlagSet) *bool {
	return fs.Bool("force", false, "write even if the store is frozen or a key is protected; a token needs the level operate")
}

func warnUnsaved(c *cli.Env, reason string) {
	if reason != "" {
		c.Warnf("the change has taken effect, but this agent cannot save it on its disk: %s", output.Clean(reason))
	}
}

// kvWrite changes entries and, with -wait, waits for all members. text is empty if nothing was changed.
func kvWrite(
	ctx context.Context, c *cli.Env, cl *client.Client, write api.KVWrite, o kvWriteOptions,
) (value any, text string, err error) {
	resp, err := kvChange(ctx, c, cl, write, o)
	if err != nil {
		return nil, "", err
	}
	return kvResult(ctx, c, cl, write, resp, *o.wait)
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
	return fmt.Errorf("%w; the agent may have %s, or may still do so; check with '%s'",
		err, what, suggest.Command("gossip kv ls", phrase.Argument(write.Key, "KEY")))
}

// kvChange sends one write and prints its warnings. With -wait, it writes only if the agent knows
// its cluster.
func kvChange(ctx context.Context, c *cli.Env, cl *client.Client, write api.KVWrite, o kvWriteOptions) (api.KVWriteResponse, error) {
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

	// For a single key, -wait requires more than one copy, and has its own time limit and report.
	req := api.KVWriteRequest{Writes: []api.KVWrite{write}, Force: *o.force, NoWait: *o.wait != 0 && !write.Prefix}
	resp, err := cl.KVChange(ctx, req)
	warnSuperseded(c, resp.Superseded)
	c.WarnAbout(resp.Warnings)
	if err := resp.Err(); err != nil {
		return resp, err
	}
	if len(resp.Entries) > 0 {
		warnUnsaved(c, resp.Unsaved)
	}
	return resp, explainUnanswered(err, write)
}

// kvResult describes a write that has succeeded. Unless wait is 0, it waits for all members.
func kvResult(
	ctx context.Context, c *cli.Env, cl *client.Client, write api.KVWrite, resp api.KVWriteResponse, wait time.Duration,
) (value any, text string, err error) {
	switch {
	case len(resp.Unchanged) > 0:
		text = fmt.Sprintf("Unchanged: %s has this value, version %d\n", output.Clean(write.Key), resp.Entries[0].Version)
		hasRollout := noteRollouts(ctx, c, cl, write.Key, matchExactKey, noVersionShown)
		if hasRollout {
			wait = 0 // members that have the rollout's new value would never confirm this write
		}
	case len(resp.Entries) == 0 && !write.Prefix: // the key to delete does not exist
		if strings.HasSuffix(write.Key, "/") {
			c.Notef("to delete all keys that begin with %q, add -recursive", write.Key)
		}
		return resp, "", noKey(ctx, c, cl, write.Key)
	case write.Prefix:
		text = fmt.Sprintf("Deleted %d entries\n", len(resp.Entries))
	case write.Delete:
		text = fmt.Sprintf("Deleted %s\n", output.Clean(write.Key))
	default:
		text = fmt.Sprintf("Wrote %s, version %d\n", output.Clean(write.Key), resp.Entries[0].Version)
	}
	if write.Protect {
		text += protectedText(write.Key)
	}
	if wait == 0 || len(resp.Entries) == 0 {
		return resp, text, nil
	}

	var report string
	if write.Prefix {
		value, report, err = awaitEqualStores(ctx, c, cl, wait)
	} else {
		value, report, err = awaitWritten(ctx, c, cl, write.Key, resp.Entries[0], wait)
	}
	return value, text + report, err
}

// awaitEqualStores waits until all members have the same entries. It returns their status as a
// value for JSON, and as text.
func awaitEqualStores(ctx context.Context, c *cli.Env, cl *client.Client, wait time.Duration) (any, string, error) {
	status, err := cl.KVStatus(ctx, api.KVStatusRequest{Wait: wait})
	if err != nil {
		return nil, "", notCompared(err)
	}
	if !status.OK {
		err = cli.ErrSilent
	}
	return status, kvStatusText(c.Style, "", status), err
}

// awaitWritten waits until all members have the written version of a key, and have run their
// handlers. It returns their status as a value for JSON, and as text.
func awaitWritten(
	ctx context.Context, c *cli.Env, cl *client.Client, key string, written api.Entry, wait time.Duration,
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
		return status, replacedText(current), cli.ErrSilent
	}

	handlerRan := slices.ContainsFunc(status.Members, func(m api.KVMember) bool { return len(m.Handlers) > 0 })
	if !status.OK {
		err = cli.ErrSilent
	} else if !handlerRan {
		c.Notef("no member has run a handler for %q", key)
	}
	return status, kvStatusText(c.Style, key, status), err
}

// notCompared wraps an error of the wait that follows a successful write.
func notCompared(err error) error {
	return fmt.Errorf("the change was made, but the members could not be compared: %w", err)
}

func replacedText(now *api.Entry) string {
	if now == nil {
		return "The entry has disappeared from this agent while waiting\n"
	}
	return fmt.Sprintf("Another write has replaced this version while waiting: %s; see '%s'\n",
		versionText(*now), suggest.Command("gossip kv history"))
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

func warnSuperseded(c *cli.Env, keys []string) {
	for _, key := range keys {
		c.Warnf("this write has ended the rollout of %q; all members get the change at once", key)
	}
}
