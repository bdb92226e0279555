package cluster

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
)

// After a new node name, the snapshot and the members still have the former one. The agent does not
// wait for that member or search it, and removes it from the cluster. But the data may be a copy, as
// in a cloned image, and then the former name is a live host.

// renamePoll is the time between two looks at a former name.
const renamePoll = time.Second

// removeFormerNames runs until the former names are removed, or belong to other hosts.
func (c *Cluster) removeFormerNames() {
	if len(c.place.FormerNames) == 0 {
		return
	}
	for pending := c.formerSelves; ; {
		pending = slices.DeleteFunc(pending, c.removeFormer)
		// Until a member has answered, the members know this agent only by a former name.
		if len(pending) == 0 && (!c.restarted || !c.Search().Met.IsZero()) {
			break
		}
		select {
		case <-time.After(renamePoll):
		case <-c.life.Done():
			return
		}
	}
	c.SaveEvents()
	if c.life.Err() == nil {
		c.hooks.Renamed()
	}
}

// removeFormer reports whether nothing is left to do for a former name.
func (c *Cluster) removeFormer(former savedMember) bool {
	if !c.Search().Synced {
		return false
	}
	if c.gossip.Ping(former.name, former.addr) {
		return true
	}
	m, listed := c.view.Load().Member(former.name)
	switch {
	case listed && m.AddrPort() != former.addr:
		return true
	case listed && isLive(m): // until the members have marked it as failed
		return false
	}
	c.core.Post(state.RestoreFailed{Name: former.name, Addr: former.addr, Since: time.Now()})
	if err := c.ForceLeave(c.life, former.name, true); err != nil {
		c.log.Debug("the removal of the former name spreads with the next exchanges of state", "err", err)
	}
	return true
}
