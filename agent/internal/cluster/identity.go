package cluster

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
)

// Settings returns the cluster name, the present gossip keys, the sorted seeds, and the address of
// this agent. Equal addresses are spelt alike.
func (c *Cluster) Settings() (name string, keys [][]byte, seeds []string, self string) {
	if c.keyring != nil {
		keys = c.keyring.Keys()
	}
	for _, text := range c.seeds.all {
		s, _ := config.ParseSeed(text, c.place.Addrs.Bind.Port())
		if addr, ok := s.Literal(); ok && addr.Port() != 0 {
			text = addr.String()
		}
		seeds = append(seeds, text)
	}
	slices.Sort(seeds)
	return c.cfg.Cluster, keys, slices.Compact(seeds), cmp.Or(c.place.Addrs.Advertise, c.place.Addrs.Bind).String()
}

// seedWait is how long silent seeds count as pending, once their addresses are known.
const seedWait = 2 * time.Second

// SeedMembers returns the other live gossip agents that are seeds. If the only seeds that answer
// forward to members, such as a virtual address, these are all members. pending means that the first
// join may bring more. none means that this agent has no seed but itself.
func (c *Cluster) SeedMembers() (names []string, pending, none bool) {
	addrs, unknown := c.seeds.others()
	none = len(addrs) == 0 && !unknown
	pending = !none && !c.seeds.tried.Load() && (unknown || time.Since(c.seeds.started) < seedWait)
	names = c.peersWhere(func(m *view.Member) bool { return addrs[m.AddrPort()] })
	for _, m := range c.view.Roster().Members {
		delete(addrs, m.AddrPort())
	}
	for addr := range addrs {
		if len(names) == 0 && !pending && c.seeds.result(addr).answered {
			names = c.peersWhere(func(*view.Member) bool { return true })
		}
	}
	return names, pending, none
}

// Seeks reports whether this agent has other seeds than itself, uses discovery, or was asked to join.
func (c *Cluster) Seeks() bool {
	addrs, unknown := c.seeds.others()
	return len(addrs) > 0 || unknown || c.cfg.Discover != "" || c.seeds.asked.Load()
}

// Remembers reports whether this agent had members in its last run that have not left.
func (c *Cluster) Remembers() bool { return len(c.saved().addrs()) > 0 }

// MembersAt returns the other live gossip agents at the addresses of a join. With wait, it gives a
// member that is listed as left or failed a moment to prove that it is back.
func (c *Cluster) MembersAt(ctx context.Context, given []string, wait bool) []string {
	ctx, cancel := context.WithTimeout(ctx, silentLookup)
	defer cancel()
	var addrs []netip.AddrPort
	for _, text := range given {
		addrs = append(addrs, c.seeds.peek(ctx, text)...)
	}
	at := func(m *view.Member) bool { return slices.Contains(addrs, m.AddrPort()) }
	c.view.Await(ctx, func(snap *view.Snapshot) bool {
		return !wait || !slices.ContainsFunc(snap.Members, at) ||
			slices.ContainsFunc(snap.Members, func(m *view.Member) bool { return at(m) && m.Status == view.StatusAlive })
	})
	return c.peersWhere(at)
}

func (c *Cluster) peersWhere(accept func(*view.Member) bool) (names []string) {
	for _, m := range c.view.Roster().Members {
		if m.Name != c.cfg.NodeName && m.Status == view.StatusAlive && m.RunsGossip() && accept(m) {
			names = append(names, m.Name)
		}
	}
	return names
}
