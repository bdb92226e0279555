package main

import (
	"context"
	"flag"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/flags"
)

func joinCommand() *command {
	return &command{
		name:     "join",
		args:     "[options] INVITATION|-|@FILE|address ...",
		synopsis: "Join a cluster with an invitation, or by addresses",
		help: `With an invitation, make this host a member of its cluster. 'gossip init' and 'gossip invite' print
invitations. sudo and the shell log arguments, so - reads it from standard input, and @FILE from a file.
The command succeeds only if another member is alive. A host that is a member already keeps its seeds
and keys, so an old invitation does no harm there.

` + setupHelp + `

With addresses, make a running agent join the cluster of these members. Each is a gossip address,
HOST[:PORT], or srv=NAME for the targets of SRV records. The default port is the agent's own gossip
port. The join succeeds if at least one member is reached. If both sides already run with peers, their
entries merge, and the newer write of each key wins. Only -format, -replay, and the options for RPC and
tokens apply.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			// The flags that are defined first apply only to an invitation.
			opts := c.setupFlags(fs)
			forInvitation := map[string]bool{}
			fs.VisitAll(func(f *flag.Flag) { forInvitation[f.Name] = true })

			r := c.requestFlags(fs)
			replay := fs.Bool("replay", false, "deliver past user events")

			return func(ctx context.Context, addrs []string) error {
				misplaced := "" // a given flag that requires an invitation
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
						value["entries"] = resp.Entries
						text = text + clean(resp.Entries) + "\n"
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
					err := cl.Leave(ctx)
					return map[string]bool{"left": true}, "Graceful leave complete\n", err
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
seconds, and the command warns. To keep a host out, see "Shut out a host" in docs/SECURITY.md.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			prune := fs.Bool("prune", false, "also remove the member from the list of members")
			return func(ctx context.Context, args []string) error {
				if len(args) > 1 {
					return usagef("too many arguments: run the command once for each node")
				}
				if len(args) == 0 || args[0] == "" {
					return usagef("a node name must be specified to force leave")
				}

				return r.run(ctx, "Error force leaving", func(cl *client.Client) (any, string, error) {
					m, err := findMember(ctx, cl, args[0])
					if err != nil {
						return nil, "", err
					}
					if m.Status == api.StatusAlive {
						c.warnf("%q is alive, so it will rejoin, and get each new key; run 'gossip leave' on its host, "+
							`or see "Shut out a host" in docs/SECURITY.md`, m.Name)
					}

					err = cl.ForceLeave(ctx, args[0], *prune)
					return map[string]any{"node": args[0], "pruned": *prune}, "", err
				})
			}
		},
	}
}

func membersRemoveCommand() *command {
	return &command{
		name:     "members rm",
		args:     "[options] name",
		synopsis: "Delete a member that has failed or left",
		help: `Delete a member that will not come back from the list of all members. They then stop trying to
reconnect. To delete a live member, run 'gossip leave' on its host first.`,
		setup: func(c *cli, fs *flag.FlagSet) action {
			r := c.requestFlags(fs)
			return func(ctx context.Context, args []string) error {
				return r.with(ctx, func(cl *client.Client) error {
					// In earlier versions, "gossip members rm" listed the member with the name "rm".
					// If such a member exists, the command still does that.
					if named := commandAsMember(ctx, cl, fs); len(named) > 0 {
						c.notef("a member is named %q, so this command lists members; "+
							"to delete one, run 'gossip force-leave -prune'", named[0])
						return r.showMembers(ctx, cl, api.MembersFilteredRequest{NoServices: true}, append(named, args...))
					}

					if len(args) != 1 || args[0] == "" {
						return usagef("name one member")
					}
					if err := removeMember(ctx, cl, args[0]); err != nil {
						return failed("Error deleting the member", err)
					}
					value := map[string]any{"node": args[0], "pruned": true}
					return c.print(*r.format, value, "Deleted the member "+clean(args[0])+"\n")
				})
			}
		},
	}
}

func removeMember(ctx context.Context, cl *client.Client, name string) error {
	m, err := findMember(ctx, cl, name)
	if err != nil {
		return err
	}
	if m.Status == api.StatusAlive {
		return fmt.Errorf("%q is alive, and would rejoin; run 'gossip leave' on its host first", name)
	}
	const prune = true
	return cl.ForceLeave(ctx, name, prune)
}

// findMember returns the member of that name, or an error for the user.
func findMember(ctx context.Context, cl *client.Client, name string) (api.Member, error) {
	members, err := listMembers(ctx, cl)
	if err != nil {
		return api.Member{}, err
	}
	names := memberNames(members)
	if i := slices.Index(names, name); i >= 0 {
		return members[i], nil
	}
	return api.Member{}, fmt.Errorf("no such member: %q%s ('gossip members' lists all)", name, flags.Suggest(name, names))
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
		c.warnAbout([]string{"all other members have failed, so they may lack the latest entries; " +
			"keep the data_dir of this agent, and start it when they are back"})
	}
}
