package cluster

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
)

const (
	// rejoinLimit is how long an agent that had peers waits for one of them before it answers without them.
	rejoinLimit = 5 * time.Minute
	// rejoinBatch is how many peers are contacted at the same time after a restart. More than one, because
	// the first may have just restarted too and know no other member.
	rejoinBatch = 8
	// rejoinGrace is how long the others of a batch have once one peer has answered.
	rejoinGrace = 500 * time.Millisecond
	// rejoinTurn limits the wait for an earlier contact, whose agent may hang.
	rejoinTurn = 3 * time.Second
	// survivorWait is how long members that had failed have for their answer; see Cluster.survived.
	survivorWait = time.Second
)

// rejoin contacts the peers of the last run until one answers. It sends no join intent: the other members did not
// see this agent leave. Package heal continues to search those that do not answer.
func (c *Cluster) rejoin() {
	defer c.advance(savedTried)
	contacts := c.saved().contacts()
	many := c.gossip.ExpectJoins(len(contacts))
	for batch := range slices.Chunk(contacts, rejoinBatch) {
		if c.move.moved.Load() || c.rejoinAny(batch, many) || c.life.Err() != nil {
			return
		}
	}
	if !c.progress().waitUntil.IsZero() && !c.move.moved.Load() {
		c.log.Warn("Failed to re-join any previously known node")
	}
}

// rejoinAny contacts peers at the same time and reports whether one of them answered. With
// inTurn, each contact waits for the earlier ones, and is left out once they have brought enough members.
func (c *Cluster) rejoinAny(peers savedMembers, inTurn bool) bool {
	turn := make(chan struct{}, 1)
	results := make(chan error, len(peers))
	for _, p := range peers {
		c.life.Go(func() {
			if inTurn {
				if err := c.gossip.ConnectAndReport(p.addr, seedDial); err != nil { // a silent host must not hold the turn
					results <- err
					return
				}
				select {
				case turn <- struct{}{}:
					defer func() { <-turn }()
				case <-time.After(rejoinTurn):
				}
				if c.rejoinedEnough() {
					results <- nil
					return
				}
			}
			c.log.Info("Attempting re-join to previously known node", "member", p.name, "addr", p.addr)
			err := c.gossip.Rejoin(c.life, p.name, p.addr.String())
			if err == nil {
				c.log.Info("Re-joined to previously known node", "member", p.name, "addr", p.addr)
			} else if c.life.Err() == nil {
				c.log.Debug("re-join failed", "member", p.name, "err", err)
			}
			results <- err
		})
	}
	reached := false
	var grace <-chan time.Time
	for range peers {
		select {
		case err := <-results:
			if err == nil && !reached {
				reached, grace = true, time.After(rejoinGrace)
			}
		case <-grace:
			return true
		case <-c.life.Done():
			return reached
		}
	}
	return reached
}

// rejoinedEnough reports whether more contacts are needless, because two groups that each have most members
// overlap. In a mass start they would add to the load, and the seeds and package heal connect the groups.
func (c *Cluster) rejoinedEnough() bool {
	alive := c.gossip.NumAlive()
	return c.progress().met() && (2*alive > len(c.saved())+1 || alive > rejoinBatch && c.gossip.InMassStart())
}

func (c *Cluster) progress() joinProgress {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.joining
}

// advance applies an input to the joinProgress, and publishes the result.
func (c *Cluster) advance(in joinInput) {
	c.mu.Lock()
	was, is := c.joining, c.joining.step(time.Now(), in)
	c.joining = is
	c.mu.Unlock()
	switch {
	case is.synced != was.synced:
		if !is.met() && !is.waitUntil.IsZero() {
			c.log.Warn("none of the members from before the restart answers; DNS answers without them from now on",
				"members", len(c.last))
		}
		c.view.Reassess()
	case in == joinEnded, is.refused != was.refused: // the replica may have waited for it
		c.view.Reassess()
	case !is.synced && !is.metAt.Equal(was.metAt):
		c.advanceAfter(rejoinGrace)
	}
}

func (c *Cluster) advanceAfter(wait time.Duration) {
	c.life.Go(func() {
		select {
		case <-time.After(wait):
			c.advance(timePassed)
		case <-c.life.Done():
		}
	})
}

// exchanged is called after an exchange of state, when its members are in the view. A peer that
// has just returned from a leave is listed as leaving until it refutes that, and no exchange follows.
func (c *Cluster) exchanged() {
	peer := func(m *view.Member) bool { return isLive(m) && m.Name != c.cfg.NodeName }
	if !c.progress().met() && slices.ContainsFunc(c.view.Load().Members, peer) {
		c.advance(memberMet)
	}
}

// probed contacts agents that probe this one before it has exchanged state with a member. It was
// restarted and has no memory of them, such as a container without a volume. Otherwise members would
// be missing for up to a minute. Knowing one member is not enough: gossip may have named only that one.
// An agent that waits for its founding may have met only new hosts, so it still contacts non-members.
func (c *Cluster) probed() {
	p, snap := c.progress(), c.view.Roster()
	if p.met() && snap.Confidence.Reason(view.WaitFounding) == "" || !p.synced || p.joins > 0 {
		return
	}
	sources := c.gossip.PacketSources(time.Now().Add(-time.Second))
	if p.met() {
		live := liveAddrs(snap)
		maps.DeleteFunc(sources, func(addr netip.AddrPort, _ time.Time) bool { return live[addr] })
	}
	if len(sources) == 0 {
		return
	}
	c.advance(joinBegan)
	c.life.Go(func() {
		defer c.advance(joinEnded)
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
func (c *Cluster) seesOthers() bool {
	return slices.ContainsFunc(c.view.Load().Members, func(m *view.Member) bool {
		return m.Status == view.StatusAlive && m.Name != c.cfg.NodeName
	})
}

// recordUnseen writes down as failed, rejoinLimit after the start, the members of the last run that have not been seen in
// this one. Otherwise each restart would wait again for hosts that no longer exist.
func (c *Cluster) recordUnseen() {
	if !slices.ContainsFunc(c.last, func(m savedMember) bool { return m.status == view.StatusAlive }) {
		return
	}
	select {
	case <-time.After(rejoinLimit):
	case <-c.life.Done():
		return
	}
	snap := c.view.Roster()
	unseen := slices.DeleteFunc(slices.Clone(c.saved()), func(m savedMember) bool {
		return m.status != view.StatusAlive || c.hasDeparted(m.name) || m.seenIn(snap)
	})
	c.listFailed(unseen)
	c.recordFailed(unseen)
}
