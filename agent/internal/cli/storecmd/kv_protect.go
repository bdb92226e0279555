package storecmd

import (
	"context"
	"flag"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/describe"
	"github.com/gossip/gossip/agent/internal/cli/output"
)

func kvProtectCommand() *cli.Command {
	return &cli.Command{
		Name:     "kv protect",
		Args:     "[options] key",
		Synopsis: "Let only rollouts change a key",
		Help: `Mark a key that only 'gossip rollout start' may change. Agents refuse all other writes and deletions,
unless they have -force. Writing the present value succeeds, and does nothing. The key need not
exist. 'gossip kv unprotect' removes the mark.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			list := fs.Bool("list", false, "list the protected keys; KEY is an optional prefix")
			return func(ctx context.Context, args []string) error {
				if !*list {
					return kvProtect(ctx, r, args, addProtection)
				}

				if len(args) > 1 {
					return cli.Usagef("give one prefix, or none to list all protected keys")
				}
				return r.Run(ctx, "Error listing protected keys", func(cl *client.Client) (any, string, error) {
					keys, err := cl.KVProtected(ctx, api.KVProtectedRequest{Prefix: cli.ArgumentAt(args, 0)})
					var text strings.Builder
					for _, key := range keys {
						text.WriteString(output.Clean(key) + "\n")
					}
					return api.KVProtectedResponse{Keys: append([]string{}, keys...)}, text.String(), err
				})
			}
		},
	}
}

func kvUnprotectCommand() *cli.Command {
	return &cli.Command{
		Name:     "kv unprotect",
		Args:     "[options] key",
		Synopsis: "Allow all writes of a key again",
		Help:     "Remove the protection that 'gossip kv protect' has set. The value stays.",
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			return func(ctx context.Context, args []string) error { return kvProtect(ctx, r, args, removeProtection) }
		},
	}
}

// Values for the argument remove of kvProtect.
const (
	addProtection    = false
	removeProtection = true
)

// kvProtect protects the key in args, or removes its protection.
func kvProtect(ctx context.Context, r cli.Request, args []string, remove bool) error {
	if len(args) != 1 || args[0] == "" {
		return cli.Usagef("name one key")
	}
	return r.Run(ctx, "Error changing the protection", func(cl *client.Client) (any, string, error) {
		resp, err := cl.KVProtect(ctx, api.KVProtectRequest{Key: args[0], Remove: remove})
		r.Env.WarnAbout(resp.Warnings)
		switch {
		case !remove:
			return resp, protectedText(args[0]), err
		case resp.Changed:
			return resp, output.Clean(args[0]) + " is no longer protected\n", err
		}
		return resp, output.Clean(args[0]) + " was not protected\n", err
	})
}

func protectedText(key string) string {
	return output.Clean(key) + " is protected: only 'gossip rollout start' changes it\n"
}

// keyState describes the protection and the rollout of a key in a table.
func keyState(protected bool, rollout string) string {
	var parts []string
	if protected {
		parts = append(parts, "protected")
	}
	if rollout != "" {
		parts = append(parts, "rollout "+output.Clean(rollout))
	}
	return strings.Join(parts, ", ")
}

// Values for the arguments prefix and shown of noteRollouts.
const (
	matchExactKey  = false
	matchKeyPrefix = true
	noVersionShown = 0
)

// noteRollouts prints the unfinished rollouts of a key or a prefix to standard error, and reports
// whether there are any. shown is the version of the value that the command prints, or 0. A note
// then says whether that is the new value of the rollout (the candidate), or the stable value.
//
// Make no request on cl afterwards: an agent that does not support rollouts closes the connection.
func noteRollouts(ctx context.Context, c *cli.Env, cl *client.Client, key string, prefix bool, shown uint64) (found bool) {
	only := key
	if prefix {
		only = "" // list the rollouts of all keys, and filter them below
	}
	list, _ := cl.RolloutList(ctx, only) // an error only costs the notes

	for _, r := range list {
		if r.State.Ended() || !strings.HasPrefix(r.Key, key) {
			continue
		}
		found = true
		c.Notef("%s has the rollout %s (%s)", output.Clean(r.Key), output.Clean(r.ID), describe.RolloutHeadline(r))
		if shown == r.Version {
			c.Notef("this is the candidate; other members may have the stable value")
		} else if shown != 0 {
			c.Notef("this is the stable value; other members may have the candidate")
		}
	}
	return found
}
