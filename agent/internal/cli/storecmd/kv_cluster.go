package storecmd

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/describe"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

func kvStatusCommand() *cli.Command {
	return &cli.Command{
		Name:     "kv status",
		Args:     "[options] key",
		Synopsis: "Show which members have the newest version of a key",
		Help: `Compare the version of a key on all live members with that on this agent, and show the results of
their entry handlers. If a member has another version or none, if a handler failed, or if a rollout
of the key has not ended, the exit code is 1. Members that run Serf are ignored.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 || args[0] == "" {
					return cli.Usagef("name one key; '%s' compares all",
						suggest.Command("gossip kv verify"))
				}
				return kvStatus(ctx, r, api.KVStatusRequest{Key: args[0]})
			}
		},
	}
}

func kvVerifyCommand() *cli.Command {
	return &cli.Command{
		Name:     "kv verify",
		Args:     cli.OnlyOptions,
		Synopsis: "Check that all members have the same entries",
		Help: `Check that all live members have the same entries as this agent. Equal digests mean that all keys,
values and versions are equal. If a member still differs after -wait, the exit code is 1. Members
that run Serf are ignored.

Success means that each member has all writes from before the command. If entries are written while
it runs, the digests can still differ.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			wait := fs.Duration("wait", 2*time.Second, "`TIME`: maximum time to wait for members that differ (default 2s)")
			return func(ctx context.Context, _ []string) error {
				return kvStatus(ctx, r, api.KVStatusRequest{Wait: *wait})
			}
		},
	}
}

// kvStatus compares one key on all members, or without a key all entries, and prints the result.
func kvStatus(ctx context.Context, r cli.Request, req api.KVStatusRequest) error {
	return r.Run(ctx, "Error comparing members", func(cl *client.Client) (any, string, error) {
		resp, err := cl.KVStatus(ctx, req)
		if err == nil {
			// A key without a value fails the command. If the key has a rollout or is protected, its
			// status is still printed: ErrSilent only sets the exit code.
			noValue := req.Key != "" && resp.Entry == nil
			switch {
			case noValue && resp.Rollout == nil && !resp.Protected:
				err = fmt.Errorf("there is no key %q on this agent ('%s' lists all)",
					req.Key, suggest.Command("gossip kv ls"))
			case noValue || !resp.OK:
				err = cli.ErrSilent
			}
		}

		text := kvStatusText(r.Env.Style, req.Key, resp)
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

// kvStatusText returns a table with the status of each member, and a summary. If key is "", the
// response compares all entries.
func kvStatusText(st output.Style, key string, resp api.KVStatusResponse) string {
	var rows [][]string
	var counts kvStatusCounts
	for _, m := range resp.Members {
		if m.Candidate { // its status and handlers are about the stable value
			counts.other++
			rows = append(rows, []string{output.Clean(m.Name), "candidate", "has the candidate of the rollout"})
			continue
		}
		counts.add(m)
		rows = append(rows, []string{output.Clean(m.Name), m.Status, kvMemberDetail(st, key, m, resp.Rollout)})
	}

	summary := kvStatusSummary(key, resp, counts)
	return fmt.Sprintf("%s\n%s\n", st.Table(rows, "MEMBER", "STATUS", "DETAILS"), summary)
}

// kvStatusCounts has the numbers for the summary of a comparison.
type kvStatusCounts struct {
	same, other        int // members
	failed, unfinished int // handlers
}

// add counts a member and its handlers.
func (counts *kvStatusCounts) add(m api.KVMember) {
	switch {
	case m.Status == api.KVSame && m.Conflict == "":
		counts.same++
	case m.Status == api.KVUnknown:
		// The member runs Serf or another version of gossip, so it does not count.
	default:
		counts.other++
	}

	for _, h := range m.Handlers {
		if h.State == "failed" {
			counts.failed++
		} else if h.State != "done" {
			counts.unfinished++
		}
	}
}

// kvMemberDetail describes the status and the handlers of a member. key is "" if all entries were
// compared. rollout is the unfinished rollout of the key, or nil. The new value of a rollout is its
// candidate; kvStatusText itself describes the members that have it.
func kvMemberDetail(st output.Style, key string, m api.KVMember, rollout *api.Rollout) string {
	detail := kvStatusWords[m.Status]
	if rollout != nil && m.Status == api.KVSame {
		detail = "does not have the candidate"
	}
	if key == "" && m.Digest != "" {
		detail = fmt.Sprintf("%s: %d entries, digest %s", detail, m.Entries, output.Clean(m.Digest))
	}
	if m.OtherStore != nil || m.Conflict != "" {
		detail += "; its store is in conflict with another one, see '" +
			suggest.Command("gossip doctor") + "'"
	}

	for _, h := range m.Handlers {
		detail += fmt.Sprintf("; handler %s: %s", output.Clean(h.Command), output.Clean(h.State))
		if h.Output != "" {
			detail += fmt.Sprintf(" (%s)", output.Clean(h.Output))
		}
	}

	// On a terminal, leave out the words that only repeat the status.
	if rest, ok := strings.CutPrefix(detail, kvStatusWords[api.KVSame]); ok && st.Terminal {
		detail = cmp.Or(strings.TrimLeft(rest, ":; "), "-")
	}
	return detail
}

// kvStatusSummary returns the lines below the table: how many members agree with this agent, and
// what limits that result.
func kvStatusSummary(key string, resp api.KVStatusResponse, counts kvStatusCounts) string {
	var what string
	switch {
	case key == "":
		what = "the same entries"
	case resp.Entry == nil:
		what = "no value of " + output.Clean(key)
	case resp.Rollout != nil:
		what = "the stable version of " + output.Clean(key)
	default:
		what = "this version of " + output.Clean(key)
	}

	text := fmt.Sprintf("%d of %d members have %s", counts.same, counts.same+counts.other, what)
	if counts.failed > 0 {
		text += fmt.Sprintf("; %d handlers failed", counts.failed)
	}
	if counts.unfinished > 0 {
		text += fmt.Sprintf("; %d handlers have not finished", counts.unfinished)
	}

	if r := resp.Rollout; r != nil {
		text += fmt.Sprintf("\nThe rollout %s has not ended (%s); see '%s'",
			output.Clean(r.ID), describe.RolloutHeadline(*r),
			suggest.Command("gossip rollout status", phrase.Argument(key, "KEY")))
	}
	if len(resp.Failed) > 0 {
		text += "\nFailed members, which get changes when they return: " + output.Clean(strings.Join(resp.Failed, ", "))
	}
	if resp.Isolated != "" {
		text += "\nThis agent is isolated, so the result may be incomplete: " + output.Clean(resp.Isolated)
	}
	return text
}

func kvFreezeCommand() *cli.Command {
	return &cli.Command{
		Name:     "kv freeze",
		Args:     cli.OnlyOptions,
		Synopsis: "Stop all writes in the cluster",
		Help: `Make all agents reject writes until 'gossip kv thaw', for example while you repair a wrong change.
Operators can still write with -force. Agents still replicate entries, and publish the state of
their services.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			rpc := c.RPCFlags(fs)
			reason := fs.String("reason", "", "`TEXT`: reason, shown when a write is rejected")
			return func(ctx context.Context, _ []string) error {
				return rpc.With(ctx, func(cl *client.Client) error {
					const frozen = true
					if err := cl.KVFreeze(ctx, frozen, *reason); err != nil {
						return cli.Failed("Error stopping writes", err)
					}
					return confirmFreeze(ctx, c, cl, "All agents reject writes until '"+
						c.User().Command("gossip kv thaw")+"'")
				})
			}
		},
	}
}

func kvThawCommand() *cli.Command {
	return &cli.Command{
		Name:     "kv thaw",
		Args:     cli.OnlyOptions,
		Synopsis: "Allow writes again",
		Help:     "Allow writes again after 'gossip kv freeze'.",
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			rpc := c.RPCFlags(fs)
			return func(ctx context.Context, _ []string) error {
				return rpc.With(ctx, func(cl *client.Client) error {
					const frozen = false
					if err := cl.KVFreeze(ctx, frozen, ""); err != nil {
						return cli.Failed("Error allowing writes", err)
					}
					return confirmFreeze(ctx, c, cl, "All agents accept writes again")
				})
			}
		},
	}
}

// freezeWait is how long the members may take to learn of a freeze or its end.
const freezeWait = 5 * time.Second

// confirmFreeze waits until all live members have learned of a freeze or its end, and then prints
// text. Otherwise it returns an error.
func confirmFreeze(ctx context.Context, c *cli.Env, cl *client.Client, text string) error {
	status, err := cl.KVStatus(ctx, api.KVStatusRequest{Key: kv.FreezeKey, Wait: freezeWait})
	if err != nil {
		return cli.Failed("The change was made, but the members could not be asked", err)
	}
	if status.Isolated != "" {
		return fmt.Errorf("the change was made, but may not have reached the other members: %s", output.Clean(status.Isolated))
	}

	var behind []string
	for _, m := range status.Members {
		if m.Status != api.KVSame && m.Status != api.KVUnknown {
			behind = append(behind, m.Name)
		}
	}
	if len(behind) > 0 {
		return fmt.Errorf("the change was made, but these members have not confirmed it: %s", output.Clean(strings.Join(behind, ", ")))
	}
	return c.Printf("%s\n", text)
}
