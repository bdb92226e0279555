package cluster

import (
	"context"
	"net/netip"
	"slices"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
)

// Credentials returns the cluster name and the present gossip keys.
func (c *Cluster) Credentials() (name string, keys [][]byte) {
	if c.keyring != nil {
		keys = c.keyring.Keys()
	}
	return c.cfg.Cluster, keys
}

// Remembered returns the members that had the same name and address in the last run. saved reports
// whether that run has saved any members; it has not if it ended with a leave.
func (c *Cluster) Remembered(members []*view.Member) (names []string, saved bool) {
	last := make(map[string]netip.AddrPort, len(c.last))
	for _, m := range c.last {
		if m.status != view.StatusLeft {
			last[m.name] = m.addr
		}
	}
	for _, m := range members {
		if last[m.Name] == m.AddrPort() {
			names = append(names, m.Name)
		}
	}
	return names, len(last) > 0
}

// Unmet returns those of some seeds that are not the address of one of the members. Host names,
// srv= and exec= are never returned: they can lead to another cluster at any time.
func (c *Cluster) Unmet(seeds []string, members []*view.Member) []string {
	self, started := c.view.Load().Member(c.cfg.NodeName)
	if !started {
		return seeds
	}
	return slices.DeleteFunc(slices.Clone(seeds), func(seed string) bool {
		parsed, _ := config.ParseSeed(seed, self.Port)
		addr, literal := parsed.Literal()
		return !literal || slices.ContainsFunc(members, func(m *view.Member) bool { return m.AddrPort() == addr })
	})
}

// Follow returns the other live gossip agents at the addresses of some seeds. down means that nothing
// runs at some of the addresses. unknown means that a seed may lead to others. It starts no command.
func (c *Cluster) Follow(ctx context.Context, seeds []string) (names []string, down, unknown bool) {
	ctx, cancel := context.WithTimeout(ctx, silentLookup)
	defer cancel()
	members := map[netip.AddrPort]*view.Member{}
	for _, m := range c.view.Roster().Members {
		if members[m.AddrPort()] == nil || m.Status == view.StatusAlive {
			members[m.AddrPort()] = m
		}
	}
	for _, seed := range seeds {
		addrs, known, strange := c.peekSeed(ctx, seed), false, false
		for _, addr := range addrs {
			m := members[addr]
			switch {
			case c.isOwn(addr) || m != nil && m.Name == c.cfg.NodeName:
				continue
			case m == nil || m.Status != view.StatusAlive:
				down = true
			case m.RunsGossip():
				names = append(names, m.Name)
			}
			known, strange = known || m != nil, strange || m == nil
		}
		// A list may be late, and an address that answers may forward to members.
		unknown = unknown || !known && (len(addrs) == 0 || config.IsSeedList(seed) || strange && !c.isSilent(seed))
	}
	return names, down, unknown
}

func (c *Cluster) isOwn(addr netip.AddrPort) bool {
	return addr == c.place.Addrs.Bind || addr == c.place.Addrs.Advertise
}

// Joined reports whether this agent has seeds, or was asked to join others.
func (c *Cluster) Joined() bool {
	return len(c.seeds.all) > 0 || !c.progress().joinedAt.IsZero()
}
