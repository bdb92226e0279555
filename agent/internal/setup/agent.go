package setup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/x/agentstatus"
	"github.com/gossip/gossip/agent/x/invitation"
)

// status is what the agent of this host reports. It is zero if the agent does not answer.
type status struct {
	ready     bool
	unfounded bool // it has never had the entries of its cluster
	alive     int  // members, with itself
}

// connected reports whether the agent is ready, and has another live member.
func (s status) connected() bool { return s.ready && s.alive > 1 }

// withAgent makes requests to the agent, for at most askTimeout.
func withAgent(ctx context.Context, cfg client.Config, ask func(context.Context, *client.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	cl, err := client.Dial(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { _ = cl.Close() }()
	return ask(ctx, cl)
}

// askAgent returns the status of the agent. An agent that answers, but is not ready, gives both its
// status and an error with the reasons.
func askAgent(ctx context.Context, cfg client.Config) (s status, err error) {
	var agent agentstatus.Status
	var members []api.Member
	err = withAgent(ctx, cfg, func(ctx context.Context, cl *client.Client) (err error) {
		if agent, err = agentstatus.Read(ctx, cl); err != nil {
			return err
		}
		members, err = cl.Members(ctx)
		return err
	})
	if err != nil {
		return s, fmt.Errorf("it does not answer at %s: %w", cfg.Addr, err)
	}

	for _, m := range members {
		if m.Status == api.StatusAlive {
			s.alive++
		}
	}

	s.ready = agent.Ready
	s.unfounded = agent.Waits[agentstatus.WaitFounding] != ""
	if !s.ready {
		reasons := slices.Compact(slices.Sorted(maps.Values(agent.Waits)))
		return s, fmt.Errorf("it is not ready: %s", strings.Join(reasons, "; "))
	}
	return s, nil
}

// contact lets the agent join each seed again and again while it is alone, until stop is called. The
// agent then saves the members that it has found, so it needs no new seeds and no restart.
func (h host) contact(ctx context.Context, seeds []string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	if len(seeds) > 0 {
		running.Go(func() {
			// The pause comes first, so that the saved members have time to answer.
			for life.Sleep(ctx, seedPause) == nil {
				cfg := h.connection()
				if s, _ := askAgent(ctx, cfg); s.alive != 1 {
					continue // the agent does not answer, or has found a member
				}
				_ = withAgent(ctx, cfg, func(ctx context.Context, cl *client.Client) error {
					_, err := cl.JoinWith(ctx, api.JoinRequest{Existing: seeds})
					return err
				})
			}
		})
	}

	return func() {
		cancel()
		running.Wait()
	}
}

// invite returns what 'gossip invite' prints, with further seeds before those that the agent chooses.
func invite(ctx context.Context, cfg client.Config, seeds []string) (inv invitation.Invitation, err error) {
	err = withAgent(ctx, cfg, func(ctx context.Context, cl *client.Client) error {
		resp, err := cl.Invite(ctx, api.InviteRequest{})
		if err == nil {
			inv, err = invitation.Parse(resp.Invitation)
		}
		return err
	})

	others := slices.DeleteFunc(inv.Seeds, func(seed string) bool { return slices.Contains(seeds, seed) })
	inv.Seeds = slices.Concat(seeds, others)
	return inv, err
}
