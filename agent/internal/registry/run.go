package registry

import (
	"context"
	"sync"
	"time"
)

// expireInterval is how often services are deregistered whose checks stay critical.
const expireInterval = 30 * time.Second

// Run makes the changes that depend on time until ctx ends: it deregisters services, ends damping
// and keep_critical, and resolves host names. Call it after Start.
func (r *Registry) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	if r.cfg.Resolve != nil {
		running.Go(func() { r.resolveHosts(ctx) })
	}
	running.Go(func() { r.keepResults(ctx) })
	running.Go(func() { r.watchAbsence(ctx) })
	for {
		select {
		case <-r.due.C:
			r.Refresh()
		case <-ctx.Done():
			return
		}
	}
}

// refreshAt lets Run call Refresh at a time; zero means never. The caller holds publishing.
func (r *Registry) refreshAt(at time.Time) {
	r.dueAt = at
	if at.IsZero() {
		r.due.Stop()
	} else {
		r.due.Reset(time.Until(at))
	}
}

// earliest returns the earlier of two times, where zero means never.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
