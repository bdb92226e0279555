package clustercmd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/hostsetup"
	"github.com/gossip/gossip/agent/internal/cli/output"
	"github.com/gossip/gossip/agent/internal/setup"
	"github.com/gossip/gossip/agent/x/invitation"
	"github.com/gossip/gossip/agent/x/textfile"
)

// Join returns the command 'gossip join'.
// agent/internal/setup/join.go refuses a taken name, a replaced key and seeds that do not answer.
func Join() *cli.Command {
	return &cli.Command{
		Name:     "join",
		Args:     "[options] INVITATION|-|@FILE|address ...",
		Synopsis: "Join a cluster with an invitation, or by addresses",
		Help: `With an invitation, make this host a member of its cluster. 'gossip init' and 'gossip invite' print
invitations. sudo and the shell log arguments, so - reads it from standard input, and @FILE from a file.
The command succeeds only if another member is alive. A host that is a member already keeps its seeds
and keys, so an old invitation does no harm there.

` + hostsetup.Help + `

With addresses, make a running agent join the cluster of these members. Each is a gossip address,
HOST[:PORT], or srv=NAME for the targets of SRV records. The default port is the agent's own gossip
port. The join succeeds if at least one member is reached. It refuses an address of another cluster:
one with other entries, if both sides have had peers. With -force, their members and entries merge,
and the newer write of each key wins. Only -force, -format, -replay, and the options for RPC and tokens
apply.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			// The flags that are defined first apply only to an invitation.
			opts := hostsetup.Flags(c, fs)
			forInvitation := map[string]bool{}
			fs.VisitAll(func(f *flag.Flag) { forInvitation[f.Name] = true })

			r := c.RequestFlags(fs)
			replay := fs.Bool("replay", false, "deliver past user events")
			force := fs.Bool("force", false, "also join another cluster that has its own entries; this cannot be undone")

			return func(ctx context.Context, addrs []string) error {
				misplaced := "" // a given flag that requires an invitation
				fs.Visit(func(f *flag.Flag) {
					if forInvitation[f.Name] {
						misplaced = f.Name
					}
				})
				switch invited := namesInvitation(addrs); {
				case invited && (*replay || r.Addr != ""):
					return cli.Usagef("-replay and -rpc-addr are only for addresses")
				case invited && *force:
					return cli.Usagef("-force is only for addresses; to leave another cluster, use -move")
				case invited:
					return joinInvited(ctx, r, addrs, opts)
				case misplaced != "":
					return cli.Usagef("-%s needs a whole invitation as the argument", misplaced)
				}

				if len(addrs) == 0 || slices.Contains(addrs, "") {
					return cli.Usagef("at least one address to join must be specified")
				}
				return r.Run(ctx, "Error joining the cluster", func(cl *client.Client) (any, string, error) {
					resp, err := cl.JoinWith(ctx, api.JoinRequest{Existing: addrs, Replay: *replay, Force: *force})
					if err == nil {
						warnOfClosedPorts(ctx, c, cl)
					}

					value := map[string]any{"joined": resp.Num}
					text := fmt.Sprintf("Successfully joined cluster by contacting %d nodes.\n", resp.Num)
					if resp.Entries != "" {
						value["entries"] = resp.Entries
						text = text + output.Clean(resp.Entries) + "\n"
					}
					return value, text, err
				})
			}
		},
	}
}

// namesInvitation reports whether the arguments of join give an invitation instead of addresses.
func namesInvitation(args []string) bool {
	return slices.ContainsFunc(args, func(arg string) bool {
		return arg == "-" || strings.HasPrefix(arg, "@") || invitation.Is(arg)
	})
}

// readInvitation parses the invitation in the arguments, in @FILE, or for - on standard input. It
// joins several arguments, because a terminal may have broken the line.
func readInvitation(c *cli.Env, args []string) (invitation.Invitation, error) {
	text := strings.Join(args, "")
	switch {
	case len(args) > 1:
		inv, err := invitation.Parse(text)
		if err != nil {
			return inv, errors.New("give one whole invitation, and no further argument")
		}
		return inv, nil
	case strings.HasPrefix(text, "@") && invitation.Is(text[1:]):
		return invitation.Invitation{}, errors.New("@ is for the name of a file; give the invitation without it")
	case text == "-" || strings.HasPrefix(text, "@"):
		in, err := c.OpenInput(text)
		if err != nil {
			return invitation.Invitation{}, err
		}
		defer func() { _ = in.Close() }()
		data, err := textfile.Read(in, textfile.MaxSize)
		if err != nil {
			return invitation.Invitation{}, fmt.Errorf("cannot read %s: %w", cli.InputName(text), err)
		}
		text = string(data)
	}
	return invitation.Parse(text)
}

// joinInvited runs "gossip join INVITATION": it sets this host up as a member, and prints the
// result.
func joinInvited(ctx context.Context, r cli.Request, args []string, opts *setup.Options) error {
	const fault = "Error joining the cluster"
	if err := hostsetup.Complete(opts, r.RPCOptions); err != nil {
		return err
	}
	inv, err := readInvitation(r.Env, args)
	if err != nil {
		return cli.Failed(fault, err)
	}

	opts.NeedPeer = true
	result, err := setup.Run(ctx, inv, *opts)
	if err != nil {
		return cli.Failed(fault, err)
	}

	if result.Members > 1 {
		_ = cli.WithAgentFor(ctx, result.Agent, portTestTimeout, func(ctx context.Context, cl *client.Client) error {
			warnOfClosedPorts(ctx, r.Env, cl)
			return nil
		})
	}

	name := output.Clean(inv.Cluster)
	if name == "" {
		name = "the cluster"
	}
	text := fmt.Sprintf("Joined %s: %s.\n", name, output.Counted(result.Members, "member"))
	if opts.NoStart {
		text = hostsetup.StartHint(result, name)
	} else if opts.NoWait {
		text = fmt.Sprintf("The agent runs, and joins %s when a seed answers.\n", name)
	}
	return r.Env.Print(*r.Format, hostsetup.JSON(result), text)
}
