package cluster

import (
	"net/netip"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/view"
)

// probeTries is the number of unanswered probes after which a node with this agent's name counts as
// gone. replaceTries is how often this agent announces itself then.
const (
	probeTries   = 3
	replaceTries = 6
)

// probe checks whether a node with this agent's name answers at an address. If not, it is this
// agent at its previous address. The members accept the new address only after they have marked the
// old one as failed, so the agent announces itself repeatedly.
func (c *Cluster) probe(addr netip.AddrPort) {
	c.life.Go(func() {
		alive := false
		for range probeTries {
			if alive = c.gossip.Ping(c.cfg.NodeName, addr); alive || c.life.Err() != nil {
				break
			}
		}
		c.core.Post(state.Probed{Addr: addr, Alive: alive})
		if !alive && c.replacing.CompareAndSwap(false, true) {
			c.present()
			c.replacing.Store(false)
		}
	})
}

// present exchanges state with random members several times.
func (c *Cluster) present() {
	for range replaceTries {
		select {
		case <-time.After(max(c.cfg.ReclaimTimeout, time.Second)):
		case <-c.life.Done():
			return
		}
		members := c.view.Load().RandomPeers(1, func(*view.Member) bool { return true })
		if len(members) == 0 {
			continue
		}
		m := members[0]
		if err := c.gossip.Rejoin(c.life, m.Name, m.AddrPort().String()); err != nil {
			c.log.Debug("cannot present ourselves", "member", m.Name, "err", err)
		}
	}
}
