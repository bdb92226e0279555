package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

func kvStatusCommand() *command {
	return &command{
		name:     "kv status",
		args:     "[options] key",
		synopsis: "Show which members have the newest version of a key",
		help: `Compare the version of a key on all live members with that on this agent, and show the results of
their entry handlers. If a member has another version or none, if a handler failed, or if a rollout
of the key has not ended, the exit code is 1. Members that run Serf are ignored.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 || args[0] == "" {
					return usagef("name one key; 'gossip kv verify' compares all")
				}
				return r.kvStatus(ctx, api.KVStatusRequest{Key: args[0]})
			}
		},
	}
}

func kvVerifyCommand() *command {
	return &command{
		name:     "kv verify",
		args:     onlyOptions,
		synopsis: "Check that all members have the same entries",
		help: `Check that all live members have the same entries as this agent. Equal digests mean that all keys,
values and versions are equal. If a member still differs after -wait, the exit code is 1. Members
that run Serf are ignored.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			wait := fs.Duration("wait", 2*time.Second, "`TIME`: maximum time to wait for members that differ (default 2s)")
			return func(ctx context.Context, _ []string) error {
				return r.kvStatus(ctx, api.KVStatusRequest{Wait: *wait})
			}
		},
	}
}

func (r request) kvStatus(ctx context.Context, req api.KVStatusRequest) error {
	return r.run(ctx, "Error comparing members", func(cl *client.Client) (any, string, error) {
		resp, err := cl.KVStatus(ctx, req)
		switch {
		case err == nil && req.Key != "" && resp.Entry == nil && resp.Rollout == nil && !resp.Protected:
			err = fmt.Errorf("there is no key %q on this agent ('gossip kv ls' lists all)", req.Key)
		case err == nil && (!resp.OK || req.Key != "" && resp.Entry == nil):
			err = errSilent
		}
		text := r.cli.kvStatusText(req.Key, resp)
		if resp.Protected {
			text += protectedText(req.Key)
		}
		return resp, text, err
	})
}

// kvStatusWords describes each status.
var kvStatusWords = map[string]string{
	api.KVSame:    "same as this agent",
	api.KVOther:   "differs from this agent",
	api.KVMissing: "does not have the key",
	api.KVSilent:  "does not answer",
	api.KVUnknown: "no entries: runs Serf or another version of gossip",
}

func (st style) kvStatusText(key string, resp api.KVStatusResponse) string {
	var rows [][]string
	same := 0
	other := 0
	failed := 0
	unfinished := 0
	for _, m := range resp.Members {
		if m.Candidate { // its status and handlers are about the stable value
			other = other + 1
			rows = append(rows, []string{clean(m.Name), "candidate", "has the candidate of the rollout"})
			continue
		}
		detail := kvStatusWords[m.Status]
		if resp.Rollout != nil && m.Status == api.KVSame {
			detail = "does not have the candidate"
		}
		switch {
		case m.Status == api.KVSame && m.Conflict == "":
			same++
		case m.Status == api.KVUnknown:
		default:
			other++
		}
		if key == "" && m.Digest != "" {
			detail = fmt.Sprintf("%s: %d entries, digest %s", detail, m.Entries, clean(m.Digest))
		}
		if m.OtherStore != nil || m.Conflict != "" {
			detail += "; its store is in conflict with another one, see 'gossip doctor'"
		}
		for _, h := range m.Handlers {
			switch h.State {
			case "done":
			case "failed":
				failed++
			default:
				unfinished++
			}
			detail += fmt.Sprintf("; handler %s: %s", clean(h.Command), clean(h.State))
			if h.Output != "" {
				detail += fmt.Sprintf(" (%s)", clean(h.Output))
			}
		}
		if rest, ok := strings.CutPrefix(detail, kvStatusWords[api.KVSame]); ok && st.terminal { // it repeats the status
			detail = cmp.Or(strings.TrimLeft(rest, ":; "), "-")
		}
		rows = append(rows, []string{clean(m.Name), m.Status, detail})
	}
	what := "the same entries"
	switch {
	case key == "":
	case resp.Entry == nil:
		what = "no value of " + clean(key)
	case resp.Rollout != nil:
		what = "the stable version of " + clean(key)
	default:
		what = "this version of " + clean(key)
	}
	what = fmt.Sprintf("%d of %d members have %s", same, same+other, what)
	if failed > 0 {
		what += fmt.Sprintf("; %d handlers failed", failed)
	}
	if unfinished > 0 {
		what += fmt.Sprintf("; %d handlers have not finished", unfinished)
	}
	if r := resp.Rollout; r != nil {
		what += fmt.Sprintf("\nThe rollout %s has not ended (%s); see 'gossip rollout status %s'", clean(r.ID), rolloutHeadline(*r), phrase.Argument(key, "KEY"))
	}
	if len(resp.Failed) > 0 {
		what += "\nFailed members, which get changes when they return: " + clean(strings.Join(resp.Failed, ", "))
	}
	if resp.Isolated != "" {
		what += "\nThis agent is isolated, so the result may be incomplete: " + clean(resp.Isolated)
	}
	return fmt.Sprintf("%s\n%s\n", st.table(rows, "MEMBER", "STATUS", "DETAILS"), what)
}

func kvFreezeCommand() *command {
	return &command{
		name:     "kv freeze",
		args:     onlyOptions,
		synopsis: "Stop all writes in the cluster",
		help: `Make all agents reject writes until 'gossip kv thaw', for example while you repair a wrong change.
Operators can still write with -force. Agents still replicate entries, and publish the state of
their services.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			rpc := c.rpcFlags(fs)
			reason := fs.String("reason", "", "`TEXT`: reason, shown when a write is rejected")
			return func(ctx context.Context, _ []string) error {
				return rpc.with(ctx, func(cl *client.Client) error {
					if err := cl.KVFreeze(ctx, true, *reason); err != nil {
						return failed("Error stopping writes", err)
					}
					return c.confirmFreeze(ctx, cl, "All agents reject writes until 'gossip kv thaw'")
				})
			}
		},
	}
}

func kvThawCommand() *command {
	return &command{
		name:     "kv thaw",
		args:     onlyOptions,
		synopsis: "Allow writes again",
		help:     "Allow writes again after 'gossip kv freeze'.",
		setup: func(c *cli, fs *flag.FlagSet) action {
			rpc := c.rpcFlags(fs)
			return func(ctx context.Context, _ []string) error {
				return rpc.with(ctx, func(cl *client.Client) error {
					if err := cl.KVFreeze(ctx, false, ""); err != nil {
						return failed("Error allowing writes", err)
					}
					return c.confirmFreeze(ctx, cl, "All agents accept writes again")
				})
			}
		},
	}
}

// freezeWait is how long the members may take to learn of a freeze or its end.
const freezeWait = 5 * time.Second

// confirmFreeze prints text when all live members have the state of this agent.
func (c *cli) confirmFreeze(ctx context.Context, cl *client.Client, text string) error {
	status, err := cl.KVStatus(ctx, api.KVStatusRequest{Key: kv.FreezeKey, Wait: freezeWait})
	if err != nil {
		return failed("The change was made, but the members could not be asked", err)
	}
	if status.Isolated != "" {
		return fmt.Errorf("the change was made, but may not have reached the other members: %s", clean(status.Isolated))
	}
	var behind []string
	for _, m := range status.Members {
		if m.Status != api.KVSame && m.Status != api.KVUnknown {
			behind = append(behind, m.Name)
		}
	}
	if len(behind) > 0 {
		return fmt.Errorf("the change was made, but these members have not confirmed it: %s", clean(strings.Join(behind, ", ")))
	}
	return c.printf("%s\n", text)
}
