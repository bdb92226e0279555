package cluster

import (
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
)

// After a new node name, the snapshot and the members still have the former one. The agent does not
// wait for that member or search it, and removes it from the cluster. But the data may be a copy, as
// in a cloned image, and then the former name is a live host.

// renamePoll is the time between two checks of a former name.
const renamePoll = time.Second

// removeFormerNames runs until the former names of this agent are removed from the cluster, or turn
// out to belong to other hosts. It then calls Hooks.Renamed.
func (c *Cluster) removeFormerNames() {
	if len(c.place.FormerNames) == 0 {
		return
	}

	pending := c.formerSelves
	for {
		var remaining savedMembers
		for _, former := range pending {
			if done := c.removeFormer(former); !done {
				remaining = append(remaining, former)
			}
		}
		pending = remaining

		// A restarted agent also waits until it has met a member. Until then, the members know it
		// only by a former name.
		if len(pending) == 0 && (!c.restarted || !c.Search().Met.IsZero()) {
			break
		}
		select {
		case <-time.After(renamePoll):
		case <-c.life.Done():
			return
		}
	}

	c.SaveEvents() // the snapshot must have the removals first
	if c.life.Err() == nil {
		c.hooks.Renamed()
	}
}

// removeFormer removes a former name from the cluster, unless another host uses it. It returns
// false if it is too early to decide, and must be called again.
func (c *Cluster) removeFormer(former savedMember) bool {
	if !c.Search().Synced {
		return false
	}
	if c.gossip.Ping(former.name, former.addr) {
		// A live host still has the name, so this agent's data was copied from that host.
		return true
	}
	m, listed := c.view.Load().Member(former.name)
	switch {
	case listed && m.AddrPort() != former.addr: // another host has taken the name
		return true
	case listed && isLive(m): // wait until the members have marked it as failed
		return false
	}

	// List the name as failed in case it is unknown, and then remove it.
	c.core.Post(state.RestoreFailed{Name: former.name, Addr: former.addr, Since: time.Now()})
	const prune = true
	if err := c.ForceLeave(c.life, former.name, prune); err != nil {
		c.log.Debug("the removal of the former name spreads with the next exchanges of state", "err", err)
	}
	return true
}
