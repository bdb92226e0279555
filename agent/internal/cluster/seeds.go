package cluster

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/internal/cluster/seed"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
)

// seeds are the addresses of start_join and retry_join. Safe for concurrent use.
type seeds struct {
	all     []string // sorted
	started time.Time
	asked   atomic.Bool // a client has asked for a join
	tried   atomic.Bool // a join of them has ended

	mu      sync.Mutex
	silent  []string // have not answered since the start
	answers int      // since the start
	// unlisted has the lists (srv= and exec=) that no join has read yet, or not completely.
	unlisted map[string]error
	addrs    map[string][]netip.AddrPort // of the last lookup of each seed
	kept     []string                    // are contacted again when they are lost; only appended to
	results  map[netip.AddrPort]seedResult
	changed  chan struct{} // closed when the state of a seed may have changed; nil without a watcher

	reviewing sync.Mutex // orders reviewRefusals; before mu
}

// seedResult is what an agent knows of one address of a seed.
type seedResult struct {
	answered bool  // since the start
	refusal  error // of the last contact
}

// maxResults limits the addresses that are remembered, because those of a list can change forever.
const maxResults = 4096

func newSeeds(cfg config.Config) *seeds {
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(cfg.StartJoin, cfg.RetryJoin))))
	s := &seeds{all: all, silent: slices.Clone(all), unlisted: map[string]error{}, addrs: map[string][]netip.AddrPort{}}
	s.results, s.started = map[netip.AddrPort]seedResult{}, time.Now()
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

func (s *seeds) result(addr netip.AddrPort) seedResult {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.results[addr]
}

// note records a contact with an address, and returns the result until then.
func (s *seeds) note(addr netip.AddrPort, err error) (was seedResult) {
	s.mu.Lock()
	defer s.mu.Unlock()
	was = s.results[addr]
	if len(s.results) >= maxResults {
		maps.DeleteFunc(s.results, func(_ netip.AddrPort, r seedResult) bool { return r.refusal == nil })
	}
	r := seedResult{answered: was.answered || err == nil}
	if errors.Is(err, gossip.ErrRefused) {
		r.refusal = err
	}
	s.results[addr] = r
	return was
}

// watch returns the kept seeds, and a channel that notify closes.
func (s *seeds) watch() (kept []string, changed <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	return s.kept, s.changed
}

func (s *seeds) notify() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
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
	err = seed.Resolver{DNS: c.place.DNS, Port: c.seedPort(), Configured: c.seeds.all}.Each(ctx, text, func(more []netip.AddrPort) {
		addrs = append(addrs, more...)
		c.seeds.remember(text, more, false) // before the join, whose result is about them
		found(more)
	})
	if len(addrs) > 0 {
		c.seeds.remember(text, addrs, true)
	}
	return addrs, err
}

// remember adds addresses of a seed. With all, they replace the earlier ones.
func (s *seeds) remember(text string, addrs []netip.AddrPort, all bool) {
	if !slices.Contains(s.all, text) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if addrs = slices.Clone(addrs); !all {
		addrs = append(addrs, s.addrs[text]...)
	}
	slices.SortFunc(addrs, netip.AddrPort.Compare)
	s.addrs[text] = slices.Compact(addrs)
}

// seedPort is the port of seeds that name none.
func (c *Cluster) seedPort() uint16 { return uint16(c.gossip.BindPort()) } //nolint:gosec // a port

// lastAddrs returns the addresses of a seed without a lookup. The list is read-only.
func (c *Cluster) lastAddrs(text string) []netip.AddrPort {
	s, _ := config.ParseSeed(text, c.seedPort())
	if addr, ok := s.Literal(); ok {
		return []netip.AddrPort{addr}
	}
	c.seeds.mu.Lock()
	defer c.seeds.mu.Unlock()
	return c.seeds.addrs[text]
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
	return c.lastAddrs(text)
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
