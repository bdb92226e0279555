package clustercmd

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/backend/problems"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/lookup"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/x/agentstatus"
	"github.com/gossip/gossip/agent/x/flags"
)

// Tags returns the command 'gossip tags'.
func Tags() *cli.Command {
	return &cli.Command{
		Name:     "tags",
		Args:     cli.OnlyOptions,
		Advice:   ": give each tag its own -set or -delete",
		Synopsis: "List and change the tags of the agent",
		Help: `List and change the tags of a running agent. To set and delete tags in one step, use the options.
-delete is applied before -set.`,
		Subs: []*cli.Command{tagsListCommand(), tagsRemoveCommand(), tagsSetCommand()},
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			set := cli.TagMap{}
			del := cli.StringList{}
			fs.Var(set, "set", "`KEY=VALUE`: tag to create or change; may be repeated")
			fs.Var(&del, "delete", "`KEY`: tag to delete; may be repeated")

			return func(ctx context.Context, _ []string) error {
				if len(set) == 0 && len(del) == 0 {
					return cli.Usagef("give a command: ls, set or rm")
				}
				return changeTags(ctx, r, set, del, noteMissingTags)
			}
		},
	}
}

func tagsListCommand() *cli.Command {
	return &cli.Command{
		Name:     "tags ls",
		Args:     cli.OnlyOptions,
		Synopsis: "List the tags of the agent",
		Help:     "List the tags of the agent as KEY=VALUE. 'gossip members' shows those of all members.",
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			return func(ctx context.Context, _ []string) error {
				return r.Run(ctx, "Error listing tags", func(cl *client.Client) (any, string, error) {
					tags, err := lookup.OwnTags(ctx, cl)
					warnOfInvalidTags(ctx, c, cl)
					var text strings.Builder
					for _, key := range slices.Sorted(maps.Keys(tags)) {
						text.WriteString(output.Clean(key+"="+tags[key]) + "\n")
					}
					return map[string]any{"tags": tags}, text.String(), err
				})
			}
		},
	}
}

func tagsSetCommand() *cli.Command {
	return &cli.Command{
		Name:     "tags set",
		Args:     "[options] KEY=VALUE ...",
		Synopsis: "Create or change tags",
		Help:     "Create or change tags of the agent. Its other tags stay.",
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			return func(ctx context.Context, args []string) error {
				set := cli.TagMap{}
				for _, arg := range args {
					if err := set.Set(arg); err != nil {
						return cli.Usagef("invalid tag %q: %v", arg, err)
					}
				}
				if len(set) == 0 {
					return cli.Usagef("give at least one KEY=VALUE")
				}
				return changeTags(ctx, r, set, cli.StringList{}, refuseMissingTags)
			}
		},
	}
}

func tagsRemoveCommand() *cli.Command {
	return &cli.Command{
		Name:     "tags rm",
		Args:     "[options] KEY ...",
		Synopsis: "Delete tags",
		Help:     "Delete tags of the agent. If one of them does not exist, nothing changes, and the exit code is 1.",
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			return func(ctx context.Context, args []string) error {
				if len(args) == 0 {
					return cli.Usagef("name at least one tag")
				}
				return changeTags(ctx, r, cli.TagMap{}, args, refuseMissingTags)
			}
		},
	}
}

// Values for the argument strict of changeTags.
const (
	noteMissingTags   = false
	refuseMissingTags = true
)

// changeTags sets and deletes tags. A missing tag is an error if strict, and otherwise gets a note.
func changeTags(ctx context.Context, r cli.Request, set cli.TagMap, del cli.StringList, strict bool) error {
	return r.Run(ctx, "Error setting tags", func(cl *client.Client) (any, string, error) {
		if tags, err := lookup.OwnTags(ctx, cl); err == nil { // otherwise the change reports the failure
			for _, key := range del {
				if _, ok := tags[key]; ok {
					continue
				}
				missing := fmt.Errorf("the agent has no tag %q%s", key, flags.Suggest(key, slices.Collect(maps.Keys(tags))))
				if strict {
					return nil, "", missing
				}
				r.Env.Notef("%v", missing)
			}
		}

		err := cl.UpdateTags(ctx, set, del)
		if err == nil {
			warnOfInvalidTags(ctx, r.Env, cl)
		}
		return map[string]any{"set": set, "deleted": del}, "Successfully updated agent tags\n", err
	})
}

// warnOfInvalidTags warns of the agent's tags that fail to publish a service. They are no error,
// because Serf allows any tag.
func warnOfInvalidTags(ctx context.Context, c *cli.Env, cl *client.Client) {
	status, err := agentstatus.Read(ctx, cl)
	if err != nil || len(problems.InvalidTags(status.Tags, nil, "")) == 0 {
		return
	}

	// Only the list of members shows whether the agent has registered these services.
	members, _, err := cl.Nodes(ctx)
	if err != nil {
		return
	}
	for _, m := range members {
		if m.Name == status.Name {
			c.WarnAbout(problems.InvalidTags(status.Tags, m.Registered, ""))
		}
	}
}
