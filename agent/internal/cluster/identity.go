package cluster

import (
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

// Joined reports whether this agent has seeds, or was asked to join others.
func (c *Cluster) Joined() bool {
	return len(c.seeds.all) > 0 || !c.progress().joinedAt.IsZero()
}
