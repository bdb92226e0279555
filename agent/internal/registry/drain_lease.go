package registry

import (
	"errors"
	"slices"

	"github.com/gossip/gossip/agent/internal/registry/definition"
)

// ErrLeased means that a service already has a lease.
var ErrLeased = errors.New("another update of the service is running on this agent")

// Lease marks services that are being updated. It exists only in memory, and is independent of the
// orders of operators. Failures during a lease lead neither to damping nor to deregistration. A
// program may register with a new ID when it restarts, so new instances of the same names join it.
type Lease struct {
	r *Registry

	// The fields are guarded by Registry.mu.
	ids, names    []string
	drain, shared bool
	evicted       bool
	forOperator   bool // the drain counts as that of an operator
	forShutdown   bool
}

// leases are those of one service, oldest first.
type leases []*Lease

func (ls leases) drain() bool { return slices.ContainsFunc(ls, func(l *Lease) bool { return l.drain }) }

func (ls leases) evict() bool {
	return slices.ContainsFunc(ls, func(l *Lease) bool { return l.evicted })
}

func (ls leases) forOperator() bool {
	return slices.ContainsFunc(ls, func(l *Lease) bool { return l.forOperator })
}

func (ls leases) forShutdown() bool {
	return slices.ContainsFunc(ls, func(l *Lease) bool { return l.forShutdown })
}

// Lease returns a lease of the services with these IDs, or ErrLeased. Call Release.
func (r *Registry) Lease(ids []string) (*Lease, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, id := range ids {
		if slices.ContainsFunc(r.leases[id], func(l *Lease) bool { return !l.shared }) {
			return nil, ErrLeased
		}
	}
	return r.addLease(ids), nil
}

// DrainUntilExit drains services with a lease that never ends, beside any others. Their results are
// not saved, so after the next start they wait for new ones.
func (r *Registry) DrainUntilExit(ids []string) {
	r.mu.Lock()
	l := r.addLease(ids)
	l.shared = true
	l.forShutdown = true
	r.mu.Unlock()
	l.Drain(true)
}

// addLease returns a new lease. The caller holds mu.
func (r *Registry) addLease(ids []string) *Lease {
	l := &Lease{r: r}
	r.allLeases = append(r.allLeases, l)
	for _, id := range ids {
		s, _ := r.service(id)
		l.ids = append(l.ids, id)
		l.names = append(l.names, s.Name)
		r.leases[id] = append(r.leases[id], l)
	}
	return l
}

// extendLeases adds a new service to the leases that cover its name, because a program that an update
// restarts may register with a new ID. The caller holds mu.
func (r *Registry) extendLeases(s definition.Service) {
	for _, l := range r.allLeases {
		if slices.Contains(l.names, s.Name) && !slices.Contains(r.leases[s.ID], l) {
			l.ids = append(l.ids, s.ID)
			r.leases[s.ID] = append(r.leases[s.ID], l)
		}
	}
}

func (r *Registry) drainedByLease(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.leases[id].drain()
}

// IDs returns the services of the lease. Some may be deregistered.
func (l *Lease) IDs() []string {
	l.r.mu.Lock()
	defer l.r.mu.Unlock()
	return slices.Clone(l.ids)
}

// Share allows one further lease of the services at a time, or ends that. They are drained while
// any lease drains them.
func (l *Lease) Share(on bool) {
	l.r.mu.Lock()
	defer l.r.mu.Unlock()
	l.shared = on
}

// ForOperator makes the drain of the lease count as that of an operator, which it precedes.
func (l *Lease) ForOperator() {
	l.r.mu.Lock()
	defer l.r.mu.Unlock()
	l.forOperator = true
}

// Drain starts or ends the drain of the lease, and publishes the result.
func (l *Lease) Drain(on bool) {
	l.r.mu.Lock()
	l.drain = on
	l.evicted = l.evicted && on
	l.r.mu.Unlock()
	l.r.Refresh()
}

// Evict starts a drain during which the services are critical, whatever their checks say.
func (l *Lease) Evict() {
	l.r.mu.Lock()
	l.drain = true
	l.evicted = true
	l.r.mu.Unlock()
	l.r.Refresh()
}

// Release ends the lease and its drain. Later calls do nothing.
func (l *Lease) Release() {
	l.r.Refresh() // damping must see the present failures while they are planned
	l.r.mu.Lock()
	l.r.allLeases = slices.DeleteFunc(l.r.allLeases, func(other *Lease) bool { return other == l })
	for _, id := range l.ids {
		l.r.leases[id] = slices.DeleteFunc(l.r.leases[id], func(other *Lease) bool { return other == l })
		if len(l.r.leases[id]) == 0 {
			delete(l.r.leases, id)
		}
	}
	l.r.mu.Unlock()
	l.r.Refresh()
	l.r.checks.Wake()
}

// Undamp forgets how often the services have failed.
func (l *Lease) Undamp() {
	l.r.mu.Lock()
	for _, id := range l.ids {
		delete(l.r.flaps, id)
	}
	l.r.mu.Unlock()
	l.r.Refresh()
}

// Invalidate makes the services' own checks critical until they have new results. It leaves out the
// checks of the node, because other services depend on them.
func (l *Lease) Invalidate() {
	ids := l.IDs()
	for _, c := range l.r.Checks() {
		if slices.Contains(ids, c.ServiceID) {
			l.r.checks.Invalidate(c.ID, "no result since the update")
		}
	}
}

// Recheck discards the raw result of a check, and runs it at once.
func (r *Registry) Recheck(checkID string) { r.checks.Recheck(checkID) }

// RunNow runs a check without waiting for its interval.
func (r *Registry) RunNow(checkID string) { r.checks.RunNow(checkID) }

// IsTTL reports whether a program reports the results of the check.
func (c Check) IsTTL() bool { return c.Type == definition.TypeTTL }

// Watch returns the services and the checks of the node. The channel is closed at the next result
// of a check, change of the settings, or end of a lease.
func (r *Registry) Watch() (services []Service, node []Check, next <-chan struct{}) {
	next = r.checks.Next()
	r.mu.Lock()
	defer r.mu.Unlock()
	checks := r.results()
	for _, c := range checks {
		if c.ServiceID == "" {
			node = append(node, c)
		}
	}
	return r.servicesWith(checks), node, next
}
