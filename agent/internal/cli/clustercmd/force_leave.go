package clustercmd

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli"
	"github.com/gossip/gossip/agent/internal/cli/lookup"
	"github.com/gossip/gossip/agent/internal/wire"
	"github.com/gossip/gossip/agent/x/flags"
	"github.com/gossip/gossip/agent/x/suggest"
)

// ForceLeave returns the command 'gossip force-leave'.
// It is tested in agent/cmd/gossip/testdata/members_rm_force_leave.txtar.
func ForceLeave() *cli.Command {
	return &cli.Command{
		Name:     "force-leave",
		Args:     "[options] name",
		Synopsis: `Force a failed member into the state "left"`,
		Help: `Change the status of a failed member to left. Use this for members that will not come back: the
other members then stop trying to reconnect. A member that is still listed as alive gets two seconds
to answer a probe. If it answers, the command changes nothing, and exits with 1. To keep a host out,
see "Shut out a host" in docs/SECURITY.md.`,
		Setup: func(c *cli.Env, fs *flag.FlagSet) cli.Action {
			r := c.RequestFlags(fs)
			prune := fs.Bool("prune", false, "also remove the member from the list of members")
			return func(ctx context.Context, args []string) error {
				if len(args) > 1 {
					return cli.Usagef("too many arguments: run the command once for each node")
				}
				if len(args) == 0 || args[0] == "" {
					return cli.Usagef("a node name must be specified to force leave")
				}

				return r.Run(ctx, "Error force leaving", func(cl *client.Client) (any, string, error) {
					if err := checkGone(ctx, cl, args[0]); err != nil {
						return nil, "", err
					}
					err := cl.ForceLeave(ctx, args[0], *prune)
					return map[string]any{"node": args[0], "pruned": *prune}, "", err
				})
			}
		},
	}
}

// checkGone returns an error for an unknown member, and for one that runs: it would refute its leave.
// The status alone cannot decide, because a host stays alive in the list for some seconds after its
// power is off.
func checkGone(ctx context.Context, cl *client.Client, name string) error {
	m, err := findMember(ctx, cl, name)
	if err != nil || m.Status != api.StatusAlive {
		return err
	}

	answers, err := answersProbe(ctx, cl, name)
	if err != nil {
		return fmt.Errorf("cannot probe %q: %w", name, err)
	}
	if answers {
		return fmt.Errorf("%q is alive, so nothing was changed; run '%s' on its host, "+
			`or see "Shut out a host" in docs/SECURITY.md`, name, suggest.Command("gossip leave"))
	}
	return nil
}

const (
	probeTimeout = 2 * time.Second
	probeRelays  = 2 // members that repeat the answer, in case the direct packet is lost
)

// answersProbe reports whether a member acknowledges a ping. The ping is a query, so it works with
// Serf agents, and also reaches the member through other members.
func answersProbe(ctx context.Context, cl *client.Client, name string) (bool, error) {
	stream, err := cl.Query(ctx, api.QueryRequest{
		Name:        wire.Ping,
		FilterNodes: []string{name},
		RequestAck:  true,
		RelayFactor: probeRelays,
		Timeout:     probeTimeout,
	})
	if err != nil {
		return false, err
	}
	defer stream.Close()

	for {
		select {
		case record, open := <-stream.C():
			if !open {
				return false, stream.Err()
			}
			if record.Type == api.QueryRecordAck && record.From == name {
				return true, nil
			}
		case <-ctx.Done():
			return false, ctx.Err()
		}
	}
}

// findMember returns the member of that name, or an error for the user.
func findMember(ctx context.Context, cl *client.Client, name string) (api.Member, error) {
	members, err := lookup.ListMembers(ctx, cl)
	if err != nil {
		return api.Member{}, err
	}
	names := lookup.MemberNames(members)
	if i := slices.Index(names, name); i >= 0 {
		return members[i], nil
	}
	return api.Member{}, fmt.Errorf("no such member: %q%s ('%s' lists all)",
		name, flags.Suggest(name, names), suggest.Command("gossip members"))
}
