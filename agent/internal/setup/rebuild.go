package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/x/invitation"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Lost describes a cluster that has no hosts any more.
type Lost struct {
	// Invitation has the addresses of former members as its seeds.
	Invitation invitation.Invitation
	MoreKeys   [][]byte
	// Force goes on although a former member answers.
	Force bool
}

// Occupied reports whether an agent has run on the host, and returns how to connect to it. Settings
// alone do not count, because they may be from a backup. Occupied needs neither root nor systemd,
// but it needs access to the files.
func Occupied(ctx context.Context, opts Options) (occupied bool, agent client.Config, err error) {
	opts.NoStart = true
	opts.DNS = false
	opts.Note = func(string) {}
	if err := opts.locate(); err != nil {
		return false, agent, err
	}
	h, err := inspect(ctx, opts)
	return h.agentHasRun, h.agent, err
}

// Rebuild sets up a host on which no agent has run as the first member of a cluster whose hosts are
// all lost. It calls agree after the checks, and changes nothing if that returns an error.
//
// Unlike Init, it does not tell the agent to found the cluster, and does not wait: the agent is not
// ready until the caller has restored the entries and founded the cluster.
func Rebuild(ctx context.Context, lost Lost, opts Options, agree func() error) (Result, error) {
	opts.NoWait = true
	opts.DNS = false
	opts.rebuild = &lost

	return run(ctx, opts, func(h host) (inv invitation.Invitation, founds bool, err error) {
		inv = lost.Invitation
		if h.agentHasRun {
			return inv, false, errors.New("this host has an agent already")
		}

		// Make sure that the cluster is lost: no known address may answer.
		seeds := slices.Concat(inv.Seeds, opts.Seeds, h.cfg.RetryJoin)
		if h.stored != nil {
			seeds = append(seeds, h.stored.Seeds...)
		}
		if err := h.checkLost(ctx, inv, seeds); err != nil && !lost.Force {
			return inv, false, err
		}

		inv.Seeds = nil // a former member that returns must not get the old values
		return inv, true, agree()
	})
}

// checkLost returns an error if an agent answers at one of the seeds.
func (h host) checkLost(ctx context.Context, inv invitation.Invitation, seeds []string) error {
	_, others, _ := h.resolve(ctx, seeds) // names may be gone with their hosts
	addr, _, failures := askSeeds(ctx, others, decision{invitation: inv})
	if addr.IsValid() {
		return fmt.Errorf("a member of the cluster answers at %s; restore on that host, and add this one with '%s'",
			addr, suggest.Command("gossip join"))
	}
	if i := slices.IndexFunc(failures, func(err error) bool { return errors.Is(err, gossip.ErrRefused) }); i >= 0 {
		return fmt.Errorf("the cluster may still run, with another key or name: %w; "+
			"if that host belongs to another cluster, add -force", failures[i])
	}
	return ctx.Err()
}
