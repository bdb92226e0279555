package registry

import (
	"errors"
	"slices"

	"github.com/gossip/gossip/agent/service"
)

// ErrLeased means that a service already has a lease.
var ErrLeased = errors.New("another update of the service is running on this agent")

// Lease marks services that are being updated. It exists only in memory, and is independent of the
// orders of operators. Failures during a lease lead neither to damping nor to deregistration.
type Lease struct {
	r     *Registry
	ids   []string
	drain bool // guarded by Registry.mu
}

func (l *Lease) drains() bool { return l != nil && l.drain }

// Lease returns a lease of the services with these IDs, or ErrLeased. Call Release.
func (r *Registry) Lease(ids []string) (*Lease, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.ContainsFunc(ids, func(id string) bool { return r.leases[id] != nil }) {
		return nil, ErrLeased
	}
	l := &Lease{r: r, ids: ids}
	for _, id := range ids {
		r.leases[id] = l
	}
	return l, nil
}

func (r *Registry) drainedByLease(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.leases[id].drains()
}

// Drain starts or ends the drain of the lease, and publishes the result.
func (l *Lease) Drain(on bool) {
	l.r.mu.Lock()
	l.drain = on
	l.r.mu.Unlock()
	l.r.Refresh()
}

// Release ends the lease and its drain. Later calls do nothing.
func (l *Lease) Release() {
	l.r.Refresh() // damping must see the present failures while they are planned
	l.r.mu.Lock()
	for _, id := range l.ids {
		if l.r.leases[id] == l {
			delete(l.r.leases, id)
		}
	}
	l.r.mu.Unlock()
	l.r.Refresh()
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

// Recheck discards the raw results of the services' own checks, and runs these at once.
func (l *Lease) Recheck() {
	for _, c := range l.checks() {
		l.r.checks.Recheck(c.ID)
	}
}

// Retry runs the checks at once whose last run failed.
func (l *Lease) Retry() {
	for _, c := range l.checks() {
		if c.Raw == service.Critical {
			l.r.checks.RunNow(c.ID)
		}
	}
}

// Invalidate makes the services' own checks critical until they have new results.
func (l *Lease) Invalidate() {
	for _, c := range l.checks() {
		l.r.checks.Invalidate(c.ID, "no result since the update")
	}
}

// checks leaves out the checks of the node, because other services depend on them.
func (l *Lease) checks() []Check {
	return slices.DeleteFunc(l.r.Checks(), func(c Check) bool { return !slices.Contains(l.ids, c.ServiceID) })
}

// Watch returns the services, and a channel that is closed at the next result of a check or change
// of the settings.
func (r *Registry) Watch() ([]Service, <-chan struct{}) {
	next := r.checks.Next()
	return r.Services(), next
}
