package source

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
)

const (
	resolveInterval = 10 * time.Second
	resolveTimeout  = 5 * time.Second
	maxLookups      = 16 // at the same time
)

// Lookup returns the addresses of a host, as net.Resolver.LookupNetIP does.
type Lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)

// Hosts resolves the host names of instances that come without addresses. No agent resolves the name
// of an external service, or the WAN address of an instance in another site. Complete does not wait
// for lookups.
type Hosts struct {
	lookup Lookup
	added  chan struct{} // capacity 1

	mu       sync.Mutex
	services map[string]bool     // by the name in lower case
	addrs    map[string][]string // of the names in use
}

// NewHosts returns a resolver for the instances of these services.
func NewHosts(services []string, lookup Lookup) *Hosts {
	h := &Hosts{lookup: lookup, added: make(chan struct{}, 1)}
	h.SetServices(services)
	return h
}

// SetServices replaces the services whose instances are resolved.
func (h *Hosts) SetServices(services []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.services = make(map[string]bool, len(services))
	for _, name := range services {
		h.services[strings.ToLower(name)] = true
	}
}

// Complete is for instances of the configured services whose address is a host name that is not
// resolved yet. It returns the members with the cached IP addresses of these names filled in. It
// copies what it changes, so the argument stays as it is. It wakes Run to look up new names, and
// drops unused names from the cache.
func (h *Hosts) Complete(members []api.Member) []api.Member {
	h.mu.Lock()
	defer h.mu.Unlock()

	used := map[string][]string{}
	for n, m := range members {
		for k, i := range m.Registered {
			unresolved := i.Address != "" && len(i.Resolved) == 0
			if !unresolved || !h.services[strings.ToLower(i.Name)] || net.ParseIP(i.Address) != nil {
				continue
			}
			if len(used) == 0 { // the first change
				members = slices.Clone(members)
			}

			addrs, known := h.addrs[i.Address]
			used[i.Address] = addrs
			if !known && len(h.added) == 0 {
				h.added <- struct{}{} // cannot block: the channel is empty, and all senders hold mu
			}

			members[n].Registered = slices.Clone(members[n].Registered)
			members[n].Registered[k].Resolved = addrs
		}
	}
	h.addrs = used
	return members
}

// Run resolves the names until ctx ends. It calls changed if a name has other addresses.
func (h *Hosts) Run(ctx context.Context, changed func()) {
	for {
		select {
		case <-h.added:
		case <-time.After(resolveInterval):
		case <-ctx.Done():
			return
		}
		h.Resolve(ctx, changed)
	}
}

// Resolve resolves each name once.
func (h *Hosts) Resolve(ctx context.Context, changed func()) {
	h.mu.Lock()
	names := slices.Collect(maps.Keys(h.addrs))
	h.mu.Unlock()

	var running sync.WaitGroup
	slots := make(chan struct{}, maxLookups)
	for _, name := range names {
		slots <- struct{}{}
		running.Go(func() {
			if h.resolve(ctx, name) {
				changed()
			}
			<-slots
		})
	}
	running.Wait()
}

// resolve looks up a name, and reports whether its addresses have changed. A name that does not
// exist loses its addresses. After any other error, the last ones stay.
func (h *Hosts) resolve(ctx context.Context, name string) bool {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	found, err := h.lookup(ctx, "ip", name)
	dnsErr, isDNSErr := errors.AsType[*net.DNSError](err)
	notFound := isDNSErr && dnsErr.IsNotFound
	if err != nil && !notFound {
		return false
	}

	slices.SortFunc(found, func(a, b netip.Addr) int { return a.Unmap().Compare(b.Unmap()) })
	var addrs []string
	for _, a := range found {
		addrs = append(addrs, a.Unmap().String())
	}

	h.mu.Lock()
	defer h.mu.Unlock()
	changed := !slices.Equal(h.addrs[name], addrs)
	h.addrs[name] = addrs
	return changed
}
