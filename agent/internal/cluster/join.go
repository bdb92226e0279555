package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/contact"
	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/internal/cluster/seed"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/ready"
)

// ErrRetryJoin means that retry_max_attempts joins failed.
var ErrRetryJoin = errors.New("maximum retry join attempts made, exiting")

// Join contacts the members at addrs (host, host:port, nodename/host:port or srv=name) and returns
// how many were reached. It returns an error if none was. With replay, user events that the members remember
// are delivered. After a restart, events since the stop are always delivered: the snapshot knows
// which are new. An empty list is no error. Join waits up to two seconds for the entries and
// services of the cluster; Confidence reports whether they have arrived.
func (c *Cluster) Join(ctx context.Context, addrs []string, replay bool) (int, error) {
	if slices.ContainsFunc(addrs, config.IsSeedCommand) {
		return 0, seed.ErrNotConfigured
	}
	c.seeds.asked.Store(true)
	return c.joinAndWait(ctx, addrs, replay, false)
}

// joinAndWait is Join. configured means that the addresses are those of the settings.
func (c *Cluster) joinAndWait(ctx context.Context, addrs []string, replay, configured bool) (int, error) {
	n, err := c.join(ctx, addrs, replay, configured)
	if configured {
		c.seeds.tried.Store(true)
	}
	if n > 0 && seesOthers(c.view.Roster()) {
		ctx, cancel := context.WithTimeout(ctx, syncWait)
		defer cancel()
		c.view.Await(ctx, func(snap *view.Snapshot) bool { return snap.Confidence.Synced })
	}
	return n, err
}

// syncWait is how long a join waits until the view can be answered from.
const syncWait = 2 * time.Second

// beginJoin counts a join until end is called.
func (c *Cluster) beginJoin() (end func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.search.Joins++
	return func() { c.advance(func(s *ready.Search) { s.Joins-- }) }
}

func (c *Cluster) join(ctx context.Context, addrs []string, replay, configured bool) (int, error) {
	defer c.beginJoin()()
	if replay {
		c.core.Post(state.Replay{})
	}
	// After a restart, the first exchange decides which events are new. Seeds do not change that.
	replay = replay || c.restarted && (configured || c.Search().Met.IsZero())
	if !configured || !c.seeds.tried.Load() {
		c.log.Info("joining", "addrs", seedLabels(addrs), "replay", replay)
	}
	if err := c.checkAlive(); err != nil {
		return 0, err
	}
	n, err := c.gossip.Join(ctx, addrs, !replay)
	listed, unlisted := c.seeds.listed(addrs)
	if n > 0 && unlisted != nil && c.gossip.NumAlive() <= 1 {
		n = 0
		err = unlisted
	}
	if n > 0 {
		c.log.Info("joined", "nodes", n)
		alone := c.gossip.NumAlive() <= 1
		if alone && c.seeds.refusal() == nil {
			c.log.Warn("the join reached only this agent itself; give the address of another member, with its port if that differs from the port of this agent",
				"addrs", seedLabels(addrs), "our_port", c.gossip.BindPort())
		}
		if err := c.core.Do(ctx, state.Joined{}, 0); err != nil {
			return n, err
		}
		c.advance(func(s *ready.Search) {
			s.Seeded = s.Seeded || !alone || listed
			if !alone {
				noteMet(s)
			}
		})
	}
	if err != nil && (!configured || !c.seeds.tried.Load()) { // contact reports the later ones
		c.log.Warn("error joining", "err", err)
	}
	return n, err
}

// InMassStart reports whether many members are joining while this agent lacks processor time.
func (c *Cluster) InMassStart() bool { return c.gossip.InMassStart() }

// checkAlive returns state.ErrNotAlive once a leave has begun.
func (c *Cluster) checkAlive() error {
	phase := state.PhaseShutdown
	c.core.Inspect(func(s *state.State) { phase = s.Phase() })
	if phase != state.PhaseAlive {
		return state.ErrNotAlive
	}
	return nil
}

// JoinSeeds runs the joins of the configuration: start_join once, retry_join in the background.
func (c *Cluster) JoinSeeds(ctx context.Context) (joined int, err error) {
	retry := c.cfg.RetryJoin
	if len(c.cfg.StartJoin) > 0 {
		joined, err = c.startJoin(ctx)
		switch {
		case err == nil:
		case errors.Is(err, gossip.ErrRefused), !c.restarted, c.cfg.HealInterval == 0:
			return 0, err
		default: // the whole cluster may be starting, and this agent may be the first
			c.log.Warn("no member at the addresses to join answers yet; this agent was a member before and keeps looking for them",
				"addrs", seedLabels(c.cfg.StartJoin))
			if _, unlisted := c.seeds.listed(c.cfg.StartJoin); unlisted != nil {
				retry = slices.Concat(c.cfg.StartJoin, retry)
			} else if len(retry) == 0 {
				c.advance(func(s *ready.Search) { s.Seeded = true })
			}
		}
		c.replan(func(p *contact.Plan) { p.Keep(c.cfg.StartJoin) })
	}
	if len(retry) > 0 {
		c.replan(func(p *contact.Plan) { p.Retry(retry) })
	}
	c.after(seedPatience, func() {
		if !c.awaitsName() {
			c.seeds.warnIfSilent()
		}
	})
	return joined, nil
}

// startJoin joins start_join. Once a seed has answered and the view is complete, silent addresses no
// longer delay the start: the join continues in the background.
func (c *Cluster) startJoin(ctx context.Context) (int, error) {
	var n int
	var err error
	done := make(chan struct{})
	c.life.Go(func() {
		defer close(done)
		n, err = c.joinAndWait(c.life, c.cfg.StartJoin, c.cfg.ReplayOnJoin, true)
	})
	tick := time.NewTicker(ready.RejoinGrace)
	defer tick.Stop()
	for complete := false; ; {
		select {
		case <-done:
			return n, err
		case <-ctx.Done():
			return 0, fmt.Errorf("join: %w", ctx.Err())
		case <-c.life.Done():
			return 0, fmt.Errorf("join: %w", gossip.ErrStopped)
		case <-tick.C:
		}
		answers := c.seeds.answered()
		if complete { // since the last tick, so that seeds that are only slower are counted
			return answers, nil
		}
		complete = answers > 0 && seesOthers(c.view.Roster()) && c.view.Load().Confidence.Synced
	}
}

// recognize reports whether a peer belongs to this cluster.
func (c *Cluster) recognize(peer state.Contact) (ok bool) {
	peer.OtherStore = c.store().Decided && c.storeDiffers(peer) // until then, it may be a member of the seeds
	c.core.Inspect(func(s *state.State) { ok = s.Recognize(peer) })
	if !ok && !c.gossip.InMassStart() && slices.ContainsFunc(peer.Nodes, func(n state.Node) bool { return n.Name == c.cfg.NodeName }) {
		c.life.Go(c.fetchMissedJoin)
	}
	return ok
}

// missedJoinPeers is more than one, because the first may have missed the same join.
const missedJoinPeers = 3

// fetchMissedJoin asks members for their lists, because a stranger lists this agent. Gossip can miss a
// member, which would then drop the packets of a host that an operator has joined to the cluster.
func (c *Cluster) fetchMissedJoin() {
	for _, m := range c.view.Roster().RandomPeers(missedJoinPeers, (*view.Member).RunsGossip) {
		if err := c.comparer().CatchUp(c.life, m.Name); err != nil {
			c.log.Debug("cannot compare members", "member", m.Name, "err", err)
		}
	}
}

// reconnect tries to reach a failed member for the core.
func (c *Cluster) reconnect(name string, addr netip.AddrPort) {
	c.log.Info("attempting reconnect", "member", name, "addr", addr)
	if err := c.gossip.Rejoin(c.life, name, netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port()).String()); err != nil && c.life.Err() == nil {
		c.log.Debug("reconnect failed", "member", name, "err", err)
	}
}

// probed contacts agents that probe this one before it has exchanged state with a member. It was
// restarted and has no memory of them, such as a container without a volume. Otherwise members would
// be missing for up to a minute. Knowing one member is not enough: gossip may have named only that one.
// An agent that waits for its founding may have met only new hosts, so it still contacts non-members.
func (c *Cluster) probed() {
	s := c.Search()
	snap := c.view.Roster()
	if !s.Met.IsZero() && snap.Confidence.Reason(view.WaitFounding) == "" || !s.Synced || s.Joins > 0 {
		return
	}
	if !s.Met.IsZero() && c.gossip.InMassStart() { // most senders are members that it has not heard of yet
		return
	}
	sources := c.gossip.PacketSources(time.Now().Add(-time.Second))
	if !s.Met.IsZero() {
		live := liveAddrs(snap)
		maps.DeleteFunc(sources, func(addr netip.AddrPort, _ time.Time) bool { return live[addr] })
	}
	if len(sources) == 0 {
		return
	}
	end := c.beginJoin()
	c.life.Go(func() {
		defer end()
		for addr := range sources {
			if c.gossip.Verify("", addr) != nil {
				continue
			}
			if n, _ := c.join(c.life, []string{addr.String()}, c.cfg.ReplayOnJoin, true); n > 0 {
				return
			}
		}
	})
}

// seesOthers reports whether any other member is alive.
func seesOthers(snap *view.Snapshot) bool {
	return slices.ContainsFunc(snap.Members, func(m *view.Member) bool {
		return m.Status == view.StatusAlive && m.Name != snap.Local
	})
}
