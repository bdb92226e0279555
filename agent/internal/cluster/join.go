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

// Values for the parameter "automatic" of join and joinAndWait.
const (
	requestedJoin = false // a caller of Join has given the addresses
	automaticJoin = true  // the addresses are from the settings, or the agent has found them itself
)

// Join contacts the members at addrs (host, host:port, nodename/host:port or srv=name) and returns
// how many were reached. It returns an error if none was. With replay, user events that the members remember
// are delivered. After a restart, events since the stop are always delivered: the snapshot knows
// which are new. An empty list is no error. Join waits up to two seconds for the entries and
// services of the cluster; Confidence reports whether they have arrived.
func (c *Cluster) Join(ctx context.Context, addrs []string, replay bool) (int, error) {
	return c.joinRequested(ctx, addrs, replay, nil)
}

// joinRequested is Join with a check of each address, which may be nil.
func (c *Cluster) joinRequested(ctx context.Context, addrs []string, replay bool, check gossip.Check) (int, error) {
	if slices.ContainsFunc(addrs, config.IsSeedCommand) {
		return 0, seed.ErrNotConfigured
	}
	c.seeds.asked.Store(true)
	return c.joinAndWait(ctx, addrs, replay, requestedJoin, check)
}

// joinAndWait joins, and then waits up to syncWait for a complete view if it has found other
// members.
func (c *Cluster) joinAndWait(
	ctx context.Context, addrs []string, replay, automatic bool, check gossip.Check,
) (int, error) {
	n, err := c.join(ctx, addrs, replay, automatic, check)
	if automatic {
		c.seeds.tried.Store(true)
	}
	if n > 0 && seesOthers(c.view.Roster()) {
		ctx, cancel := context.WithTimeout(ctx, syncWait)
		defer cancel()
		c.view.Await(ctx, func(snap *view.Snapshot) bool { return snap.Confidence.Synced })
	}
	return n, err
}

// syncWait is how long a join waits for a complete view.
const syncWait = 2 * time.Second

// beginJoin counts a join until end is called.
func (c *Cluster) beginJoin() (end func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.search.Joins++
	return func() { c.updateSearch(func(s *ready.Search) { s.Joins-- }) }
}

// join exchanges state with the agents at addrs, announces the join, and returns how many agents it
// has reached. With replay, user events from before the join are delivered. Automatic joins are
// repeated, so only the first one logs its start and its failure here.
// check is called for each address, and may be nil.
func (c *Cluster) join(ctx context.Context, addrs []string, replay, automatic bool, check gossip.Check) (int, error) {
	defer c.beginJoin()()
	if replay {
		c.core.Post(state.Replay{})
	}

	// A restarted agent must get the events that it has missed, even if the caller asks for no replay.
	// That applies to each automatic join, and to any join before the agent has met a member.
	if !replay && c.restarted {
		replay = automatic || c.Search().Met.IsZero()
	}
	if !automatic || !c.seeds.tried.Load() {
		c.log.Info("joining", "addrs", seedLabels(addrs), "replay", replay)
	}
	if err := c.checkAlive(); err != nil {
		return 0, err
	}

	ignoreOld := !replay
	n, err := c.gossip.JoinIf(ctx, addrs, ignoreOld, check)

	// An agent that has reached only itself, and cannot read a list of seeds (srv= or exec=), does
	// not know whether it is the first member. So the join has failed.
	allListsRead, listErr := c.seeds.listsRead(addrs)
	if n > 0 && listErr != nil && c.gossip.NumAlive() <= 1 {
		n = 0
		err = listErr
	}

	if n > 0 {
		c.log.Info("joined", "nodes", n)
		if err := c.completeJoin(ctx, addrs, allListsRead); err != nil {
			return n, err
		}
	}

	if err != nil && (!automatic || !c.seeds.tried.Load()) { // contact reports the later ones
		c.log.Warn("error joining", "err", err)
	}
	return n, err
}

// joinFound joins an agent that this one has found itself.
func (c *Cluster) joinFound(addr netip.AddrPort) (int, error) {
	return c.join(c.life, []string{addr.String()}, c.cfg.ReplayOnJoin, automaticJoin, nil)
}

// completeJoin announces a join that has reached an agent at addrs, and records it for readiness.
// allListsRead means that each list of seeds (srv= or exec=) among addrs could be read.
func (c *Cluster) completeJoin(ctx context.Context, addrs []string, allListsRead bool) error {
	alone := c.gossip.NumAlive() <= 1
	if alone && c.seeds.refusal() == nil {
		c.log.Warn("the join reached only this agent itself; give the address of another member, "+
			"with its port if that differs from the port of this agent",
			"addrs", seedLabels(addrs), "our_port", c.gossip.BindPort())
	}
	if err := c.core.Do(ctx, state.Joined{}, 0); err != nil {
		return err
	}

	c.updateSearch(func(s *ready.Search) {
		if !alone {
			s.Seeded = true
			noteMet(s)
		} else if allListsRead {
			// The agent has reached only itself, and no unread list can name further seeds.
			s.Seeded = true
		}
	})
	return nil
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

// JoinSeeds runs the joins of the configuration: start_join once, retry_join in the background. It
// returns how many agents start_join has reached. A failure of start_join is an error, unless the
// agent was a member before and can keep searching.
func (c *Cluster) JoinSeeds(ctx context.Context) (joined int, err error) {
	retry := c.cfg.RetryJoin
	if len(c.cfg.StartJoin) > 0 {
		joined, err = c.startJoin(ctx)
		switch {
		case err == nil:
			// start_join has succeeded.
		case errors.Is(err, gossip.ErrRefused), !c.restarted, c.cfg.HealInterval == 0:
			// The name or key is wrong, this is a first start, or the search for seeds is disabled.
			return 0, err
		default: // the whole cluster may be starting, and this agent may be the first
			c.log.Warn("no member at the addresses to join answers yet; "+
				"this agent was a member before and keeps looking for them",
				"addrs", seedLabels(c.cfg.StartJoin))
			if _, listErr := c.seeds.listsRead(c.cfg.StartJoin); listErr != nil {
				// A list of seeds could not be read, so the join is repeated like retry_join.
				retry = slices.Concat(c.cfg.StartJoin, retry)
			} else if len(retry) == 0 {
				// No further join follows, so readiness must not wait for a seed.
				c.updateSearch(func(s *ready.Search) { s.Seeded = true })
			}
		}
		c.replan(func(p *contact.Plan) { p.Keep(c.cfg.StartJoin) })
	}

	if len(retry) > 0 {
		c.replan(func(p *contact.Plan) { p.Retry(retry) })
	}

	c.after(seedPatience, func() {
		if !c.awaitsName() { // otherwise the seeds are not at fault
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
		n, err = c.joinAndWait(c.life, c.cfg.StartJoin, c.cfg.ReplayOnJoin, automaticJoin, nil)
	})

	// Return one tick after the view is complete, so that slightly slower seeds are counted too.
	tick := time.NewTicker(ready.RejoinGrace)
	defer tick.Stop()
	completeAtLastTick := false
	for {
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
		if completeAtLastTick {
			return answers, nil
		}
		completeAtLastTick = answers > 0 && seesOthers(c.view.Roster()) && c.view.Load().Confidence.Synced
	}
}

// recognize reports whether a peer belongs to this cluster.
func (c *Cluster) recognize(peer state.Contact) (ok bool) {
	// Until the store has been compared with those of the seeds, the peer may be of their cluster.
	peer.OtherStore = c.store().Decided && c.storeDiffers(peer)
	c.core.Inspect(func(s *state.State) { ok = s.Recognize(peer) })

	isSelf := func(n state.Node) bool { return n.Name == c.cfg.NodeName }
	if !ok && !c.gossip.InMassStart() && slices.ContainsFunc(peer.Nodes, isSelf) {
		c.life.Go(c.fetchMissedJoin)
	}
	return ok
}

// missedJoinPeers is how many members fetchMissedJoin asks. The first may have missed the same
// join.
const missedJoinPeers = 3

// fetchMissedJoin compares member lists with a few members. It is called when an unknown peer lists
// this agent: an operator may have joined that peer to the cluster, and gossip may have missed this
// agent, which would then drop the packets of the peer.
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
	unmapped := netip.AddrPortFrom(addr.Addr().Unmap(), addr.Port())
	if err := c.gossip.Rejoin(c.life, name, unmapped.String()); err != nil && c.life.Err() == nil {
		c.log.Debug("reconnect failed", "member", name, "err", err)
	}
}

// probed is called for each received probe. A probe shows that some cluster lists this agent. If
// this agent has not exchanged state with a member yet, it therefore joins one of the agents that
// have sent packets in the last second.
//
// That is for an agent that was restarted without its saved members, such as a container without a
// volume. Its members would otherwise be missing for up to a minute. Knowing one member is not
// enough, because gossip may have named only that one.
func (c *Cluster) probed() {
	search := c.Search()
	snap := c.view.Roster()
	hasExchanged := !search.Met.IsZero()

	// One exchange is normally enough. The exception is an agent that still waits for a member with a
	// complete store (WaitFounding): it may have met only other new hosts. Such an agent continues,
	// but contacts only senders that are not live members.
	if hasExchanged && snap.Confidence.Reason(view.WaitFounding) == "" {
		return
	}
	if !search.Synced || search.Joins > 0 { // the ordinary search or another join is still running
		return
	}
	if hasExchanged && c.gossip.InMassStart() {
		// Many members are joining, so most unknown senders are members that gossip has yet to announce.
		return
	}

	sources := c.gossip.PacketSources(time.Now().Add(-time.Second))
	if hasExchanged {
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
			if c.gossip.Verify("", addr) != nil { // it is silent, or belongs to another cluster
				continue
			}
			if n, _ := c.joinFound(addr); n > 0 {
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
