package cluster

import (
	"net/netip"
	"slices"

	"github.com/gossip/gossip/agent/internal/cluster/heal"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
)

// depart handles a member that left while this agent did not list it, such as the former name of
// another host after a power cut. The member no longer counts as missing, and is not searched.
func (c *Cluster) depart(name string, addr netip.AddrPort) {
	if slices.ContainsFunc(c.last, func(m savedMember) bool { return m.name == name }) {
		c.departed.Store(name, true)
	}
	c.healer.with(func(p *heal.Planner) { p.RemoveLost(name) })
	c.trustTracker.disown([]string{name})
	if c.snapshot != nil {
		left := &view.Member{Name: name, Addr: addr.Addr(), Port: addr.Port(), Status: view.StatusLeft}
		c.snapshot.Record(&event.Member{Kind: event.TypeMemberLeave, Members: []*view.Member{left}})
	}
}

func (c *Cluster) hasDeparted(name string) bool {
	_, ok := c.departed.Load(name)
	return ok
}
