package main

import (
	"context"
	"flag"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

func joinCommand() *command {
	return &command{
		name:     "join",
		args:     "[options] INVITATION|-|@FILE|address ...",
		synopsis: "Join a cluster with an invitation, or by addresses",
		help: `With an invitation, make this host a member of its cluster. 'gossip init' and 'gossip invite' print
invitations. sudo and the shell log arguments, so - reads it from standard input, and @FILE from a file.

` + setupHelp + `

With addresses, make a running agent join the cluster of these members. Each is a gossip address,
HOST[:PORT], or srv=NAME for the targets of SRV records. The default port is the agent's own gossip
port. The join succeeds if at least one member is reached. If both sides already run with peers, their
entries merge, and the newer write of each key wins. Only -format, -replay, and the options for RPC and
tokens apply.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			opts := c.setupFlags(fs)
			forInvitation := map[string]bool{}
			fs.VisitAll(func(f *flag.Flag) { forInvitation[f.Name] = true })
			r := c.requestFlags(fs)
			replay := fs.Bool("replay", false, "deliver past user events")
			return func(ctx context.Context, addrs []string) error {
				misplaced := ""
				fs.Visit(func(f *flag.Flag) {
					if forInvitation[f.Name] {
						misplaced = f.Name
					}
				})
				switch invited := namesInvitation(addrs); {
				case invited && (*replay || r.addr != ""):
					return usagef("-replay and -rpc-addr are only for addresses")
				case invited:
					return r.joinInvited(ctx, addrs, opts)
				case misplaced != "":
					return usagef("-%s needs a whole invitation as the argument", misplaced)
				}
				if len(addrs) == 0 || slices.Contains(addrs, "") {
					return usagef("at least one address to join must be specified")
				}
				return r.run(ctx, "Error joining the cluster", func(cl *client.Client) (any, string, error) {
					resp, err := cl.JoinWith(ctx, api.JoinRequest{Existing: addrs, Replay: *replay})
					value := map[string]any{"joined": resp.Num}
					text := fmt.Sprintf("Successfully joined cluster by contacting %d nodes.\n", resp.Num)
					if resp.Entries != "" {
						value["entries"], text = resp.Entries, text+clean(resp.Entries)+"\n"
					}
					return value, text, err
				})
			}
		},
	}
}

func leaveCommand() *command {
	return &command{
		name:     "leave",
		args:     onlyOptions,
		advice:   ": only the agent itself leaves; for another member there is 'gossip force-leave'",
		synopsis: "Make the agent leave the cluster and exit",
		help:     `Make a running agent leave the cluster and exit. The other members then list it as left, not as failed.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			return func(ctx context.Context, args []string) error {
				return r.run(ctx, "Error leaving", func(cl *client.Client) (any, string, error) {
					c.warnOfLastCopy(ctx, cl)
					return map[string]bool{"left": true}, "Graceful leave complete\n", cl.Leave(ctx)
				})
			}
		},
	}
}

func forceLeaveCommand() *command {
	return &command{
		name:     "force-leave",
		args:     "[options] name",
		synopsis: `Force a failed member into the state "left"`,
		help: `Change the status of a failed member to left. Use this for members that will not come back: the
other members then stop trying to reconnect. If the member is in fact alive, it rejoins within
seconds.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			prune := fs.Bool("prune", false, "also remove the member from the list of members")
			return func(ctx context.Context, args []string) error {
				if len(args) != 1 || args[0] == "" {
					return usagef("a node name must be specified to force leave")
				}
				return r.run(ctx, "Error force leaving", func(cl *client.Client) (any, string, error) {
					members, err := listMembers(ctx, cl)
					if err != nil {
						return nil, "", err
					}
					if _, missing := selectMembers(members, args); len(missing) > 0 {
						return nil, "", fmt.Errorf("no such member: %s ('gossip members' lists all)", missing[0])
					}
					return map[string]any{"node": args[0], "pruned": *prune}, "", cl.ForceLeave(ctx, args[0], *prune)
				})
			}
		},
	}
}

func tagsCommand() *command {
	return &command{
		name:     "tags",
		args:     onlyOptions,
		advice:   ": give each tag its own -set or -delete",
		synopsis: "Change the tags of the agent",
		help:     `Change the tags of a running agent. -delete is applied before -set.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			set, del := tagMap{}, stringList{}
			fs.Var(set, "set", "`KEY=VALUE`: tag to create or change; may be repeated")
			fs.Var(&del, "delete", "`KEY`: tag to delete; may be repeated")
			return func(ctx context.Context, args []string) error {
				if len(set) == 0 && len(del) == 0 {
					return usagef("give at least one -set or -delete")
				}
				return r.run(ctx, "Error setting tags", func(cl *client.Client) (any, string, error) {
					return map[string]any{"set": set, "deleted": del}, "Successfully updated agent tags\n", cl.UpdateTags(ctx, set, del)
				})
			}
		},
	}
}

// warnOfLastCopy warns if the agent reaches no other member, but has lost some. These can lack its latest
// entries. Errors do not matter here, because the leave reports them.
func (c *cli) warnOfLastCopy(ctx context.Context, cl *client.Client) {
	members, _ := cl.Members(ctx)
	count := map[string]int{}
	for _, m := range members {
		count[m.Status]++
	}
	if count[api.StatusAlive] == 1 && count[api.StatusFailed] > 0 {
		c.warnAbout([]string{"all other members have failed, so they may lack the latest entries; keep the data_dir of this agent, and start it when they are back"})
	}
}
