package cluster

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/seed"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
)

// seeds are the addresses of start_join and retry_join. Safe for concurrent use.
type seeds struct {
	all   []string    // sorted
	tried atomic.Bool // a join of them has ended

	mu      sync.Mutex
	silent  []string // have not answered since the start
	answers int      // since the start
	// unlisted has the lists (srv= and exec=) that no join has read yet, or not completely.
	unlisted map[string]error
	printed  map[string][]netip.AddrPort // by the last run of each command
}

func newSeeds(cfg config.Config) *seeds {
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(cfg.StartJoin, cfg.RetryJoin))))
	s := &seeds{all: all, silent: slices.Clone(all), unlisted: map[string]error{}, printed: map[string][]netip.AddrPort{}}
	for _, text := range all {
		if config.IsSeedList(text) {
			s.unlisted[text] = nil
		}
	}
	return s
}

// reached notes that an address has answered. It need not be a seed.
func (s *seeds) reached(addr string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.answers++
	s.silent = slices.DeleteFunc(s.silent, func(text string) bool { return text == addr })
}

func (s *seeds) answered() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.answers
}

// listed reports whether all lists have been read. Until then, an agent that has reached only itself
// cannot know that it is the first member. err is why one of the given seeds could not be read.
func (s *seeds) listed(given []string) (all bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, text := range given {
		err = cmp.Or(err, s.unlisted[text])
	}
	return len(s.unlisted) == 0, err
}

// isLiteral reports whether a seed is an IP address.
func isLiteral(text string) bool {
	s, _ := config.ParseSeed(text, 0)
	_, ok := s.Literal()
	return ok
}

func seedLabels(texts []string) []string {
	labels := make([]string, len(texts))
	for i, text := range texts {
		labels[i] = config.SeedLabel(text)
	}
	return labels
}

// resolveSeed returns the current addresses of a seed; see seed.Resolver.
func (c *Cluster) resolveSeed(ctx context.Context, text string) ([]netip.AddrPort, error) {
	return c.streamSeed(ctx, text, func([]netip.AddrPort) {})
}

// streamSeed is resolveSeed, and also passes the addresses to found as they arrive.
func (c *Cluster) streamSeed(ctx context.Context, text string, found func([]netip.AddrPort)) (addrs []netip.AddrPort, err error) {
	port := uint16(c.gossip.BindPort())
	err = seed.Resolver{DNS: c.place.DNS, Port: port, Configured: c.seeds.all}.Each(ctx, text, func(more []netip.AddrPort) {
		addrs = append(addrs, more...)
		found(more)
	})
	if len(addrs) > 0 && config.IsSeedCommand(text) {
		c.seeds.mu.Lock()
		c.seeds.printed[text] = slices.Clone(addrs)
		c.seeds.mu.Unlock()
	}
	return addrs, err
}

// seedAddrs yields the addresses of all seeds before the agent listens. Those without a lookup are first.
func (c *Cluster) seedAddrs(yield func(netip.AddrPort) bool) {
	resolver := seed.Resolver{DNS: c.place.DNS, Port: config.DefaultBindPort, Configured: c.seeds.all}
	ctx, cancel := context.WithCancel(c.life)
	defer cancel()
	wanted := true
	found := func(addrs []netip.AddrPort) {
		for _, addr := range addrs {
			if wanted = wanted && yield(addr); !wanted {
				cancel()
			}
		}
	}
	for _, literal := range []bool{true, false} {
		for _, text := range c.seeds.all {
			if isLiteral(text) != literal {
				continue
			}
			err := resolver.Each(ctx, text, found)
			if !wanted {
				return
			}
			if err != nil {
				c.log.Warn("cannot find the route to a seed", "err", err)
			}
		}
	}
}

// peekSeed is resolveSeed for callers that cannot wait for a command, or must not start one.
func (c *Cluster) peekSeed(ctx context.Context, text string) []netip.AddrPort {
	if !config.IsSeedCommand(text) {
		addrs, _ := c.resolveSeed(ctx, text)
		return addrs
	}
	c.seeds.mu.Lock()
	defer c.seeds.mu.Unlock()
	return c.seeds.printed[text]
}

// resolveForJoin is gossip.Config.Resolve.
func (c *Cluster) resolveForJoin(ctx context.Context, text string, join func(addrs []string, list bool)) error {
	list := config.IsSeedList(text)
	s, err := config.ParseSeed(text, 0)
	if _, literal := s.Literal(); !list && (literal || err != nil) {
		join([]string{text}, false) // memberlist reports wrong ones as in Serf
		return nil
	}
	_, err = c.streamSeed(ctx, text, func(found []netip.AddrPort) {
		var addrs []string
		for _, addr := range found {
			addrs = append(addrs, strings.TrimPrefix(s.Node+"/"+addr.String(), "/"))
		}
		join(addrs, list)
	})
	if list && slices.Contains(c.seeds.all, text) {
		c.seeds.mu.Lock()
		defer c.seeds.mu.Unlock()
		if c.seeds.unlisted[text] = err; err == nil {
			delete(c.seeds.unlisted, text)
		} else if ctx.Err() == nil {
			c.log.Warn("cannot list the seeds", "err", err)
		}
	}
	return err
}

// Seeds returns the configured seeds, sorted. Equal addresses are spelt alike.
func (c *Cluster) Seeds() []string {
	seeds := make([]string, len(c.seeds.all))
	for i, text := range c.seeds.all {
		seeds[i] = c.spell(text)
	}
	slices.Sort(seeds)
	return slices.Compact(seeds)
}

// spell adds the port to a seed that is an IP address.
func (c *Cluster) spell(text string) string {
	s, _ := config.ParseSeed(text, c.place.Addrs.Bind.Port())
	if addr, ok := s.Literal(); ok && addr.Port() != 0 {
		return addr.String()
	}
	return text
}

// isSilent reports whether a seed has not answered since the start.
func (c *Cluster) isSilent(seed string) bool {
	c.seeds.mu.Lock()
	defer c.seeds.mu.Unlock()
	return slices.ContainsFunc(c.seeds.silent, func(text string) bool { return c.spell(text) == c.spell(seed) })
}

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
	return seedLabels(slices.DeleteFunc(silent, func(text string) bool {
		addrs := c.peekSeed(ctx, text) // a name without an address is silent
		return slices.ContainsFunc(members, func(m *view.Member) bool { return slices.Contains(addrs, m.AddrPort()) })
	}))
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
