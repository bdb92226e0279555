package cluster

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
)

// seeds are the addresses of start_join and retry_join. Safe for concurrent use.
type seeds struct {
	all   []string    // sorted
	tried atomic.Bool // a join of them has ended

	mu     sync.Mutex
	silent []string // have not answered since the start
}

func newSeeds(cfg config.Config) *seeds {
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(cfg.StartJoin, cfg.RetryJoin))))
	return &seeds{all: all, silent: slices.Clone(all)}
}

// reached notes that an address has answered. It need not be a seed.
func (s *seeds) reached(addr string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.silent = slices.DeleteFunc(s.silent, func(seed string) bool { return seed == addr })
}

// isLiteral reports whether a seed has an IP address instead of a host name.
func isLiteral(seed string) bool {
	host, _, _ := splitSeed(seed, 0)
	_, err := netip.ParseAddr(host)
	return err == nil
}

// Seeds returns the configured seeds, sorted.
func (c *Cluster) Seeds() []string { return slices.Clone(c.seeds.all) }

const (
	// seedPatience is how long seeds may be silent without a warning. Hosts often start together.
	seedPatience = 15 * time.Second
	// silentLookup limits the resolution of the host names of all silent seeds.
	silentLookup = 2 * time.Second
)

// SilentSeeds returns the configured seeds that have not answered since the start, and are not the
// address of a member. They may be in a part of the cluster that this agent does not know.
func (c *Cluster) SilentSeeds(ctx context.Context) []string {
	c.seeds.mu.Lock()
	silent := slices.Clone(c.seeds.silent)
	c.seeds.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, silentLookup)
	defer cancel()
	members := c.view.Load().Members
	return slices.DeleteFunc(silent, func(seed string) bool {
		addrs, _ := c.resolveSeed(ctx, seed) // a name without an address is silent
		return slices.ContainsFunc(members, func(m *view.Member) bool { return slices.Contains(addrs, m.AddrPort()) })
	})
}

func (c *Cluster) warnOfSilentSeeds() {
	select {
	case <-time.After(seedPatience):
	case <-c.life.Done():
		return
	}
	if silent := c.SilentSeeds(c.life); len(silent) > 0 && c.life.Err() == nil {
		c.log.Warn("seeds have not answered and are not members; if they belong to a running cluster, this agent lacks its members and entries",
			"seeds", silent)
	}
}
