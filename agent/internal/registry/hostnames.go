package registry

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// If the address of a service is a host name, its agent resolves the name and publishes the result.
// So all readers use the same addresses, and the cluster makes one lookup instead of one per member.
const (
	resolveInterval = 30 * time.Second
	resolveRetry    = time.Second // doubles up to resolveInterval
	resolveTimeout  = 5 * time.Second
	maxResolved     = 16 // addresses of one name
)

// host is a host name that services have as their address.
type host struct {
	addrs    []string        // IP addresses
	services map[string]bool // IDs
	asked    bool            // a lookup has begun
}

func isHostName(address string) bool {
	if address == "" {
		return false
	}
	_, err := netip.ParseAddr(address)
	return err != nil
}

// resolved returns the IP addresses of a host name. The caller holds mu.
func (r *Registry) resolved(name string) []string {
	if h := r.hosts[name]; h != nil {
		return h.addrs
	}
	return nil
}

// trackHost notes that the address of a service has changed; "" stands for none. It wakes resolveHosts
// for a new host name. The caller holds mu.
func (r *Registry) trackHost(id, from, to string) {
	if from == to {
		return
	}
	if h := r.hosts[from]; h != nil {
		delete(h.services, id)
		if len(h.services) == 0 {
			delete(r.hosts, from)
		}
	}
	if !isHostName(to) {
		return
	}

	if r.hosts[to] == nil {
		r.hosts[to] = &host{services: map[string]bool{}}
		select {
		case r.newHost <- struct{}{}:
		default: // a signal is already pending
		}
	}
	r.hosts[to].services[id] = true
}

// resolveHosts keeps r.hosts up to date until ctx ends. Without host names it has no timer.
func (r *Registry) resolveHosts(ctx context.Context) {
	retry := resolveRetry
	var again <-chan time.Time // when all names are due
	onlyNew := false
	for {
		logErrors := retry == resolveRetry // only for the first of several failures in a row
		hosts, failed := r.resolveAll(ctx, onlyNew, logErrors)

		switch {
		case failed:
			again = time.After(retry)
			retry = min(2*retry, resolveInterval)
		case hosts > 0 && again == nil:
			again = time.After(resolveInterval)
			retry = resolveRetry
		}

		select {
		case <-again:
			again = nil
			onlyNew = false
		case <-r.newHost:
			retry = resolveRetry
			onlyNew = true
		case <-ctx.Done():
			return
		}
	}
}

// resolveAll resolves the host names at the same time; with onlyNew, those that have had no lookup. It
// returns their number, and whether any lookup has failed.
func (r *Registry) resolveAll(ctx context.Context, onlyNew, logErrors bool) (int, bool) {
	var hosts []string
	r.mu.Lock()
	for name, h := range r.hosts {
		if !onlyNew || !h.asked {
			h.asked = true
			hosts = append(hosts, name)
		}
	}
	r.mu.Unlock()

	errs := make([]error, len(hosts))
	var running sync.WaitGroup
	for i, name := range hosts {
		running.Go(func() { errs[i] = r.resolve(ctx, name) })
	}
	running.Wait()

	err := errors.Join(errs...)
	if err != nil && logErrors && ctx.Err() == nil {
		r.cfg.Log.Warn("cannot resolve the address of a service", "err", err)
	}
	return len(hosts), err != nil
}

// resolve looks up a host name, and publishes up to maxResolved of its addresses. If the resolver
// fails, the last ones stay. If the name does not exist, they are removed. Both return the error.
func (r *Registry) resolve(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	found, err := r.cfg.Resolve(ctx, name)
	var dnsErr *net.DNSError
	notFound := errors.As(err, &dnsErr) && dnsErr.IsNotFound
	if err != nil && !notFound {
		return err
	}

	for i, a := range found {
		found[i] = a.Unmap().WithZone("")
	}
	slices.SortFunc(found, netip.Addr.Compare)
	var addrs []string
	for _, a := range slices.Compact(found) {
		if !a.IsUnspecified() && len(addrs) < maxResolved {
			addrs = append(addrs, a.String())
		}
	}

	var outdated []string
	r.mu.Lock()
	if h := r.hosts[name]; h != nil && !slices.Equal(h.addrs, addrs) {
		h.addrs = addrs
		outdated = slices.Collect(maps.Keys(h.services))
	}
	r.mu.Unlock()
	r.refreshServices(outdated)
	return err
}
