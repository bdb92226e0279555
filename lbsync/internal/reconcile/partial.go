package reconcile

import (
	"context"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/apply"
)

// This file decides how much of a load balancer a worker reads. A pass after a change compares only
// what has changed, so resyncs and probes have their own times, which no such pass postpones.
//
// A guard must know of a server that has just gone down, so each probe also reads one row for each
// backend, with its number of usable servers. Above serversPerProbe, that row also shows which
// backends have had no request, and need no read. Skipping those with successful requests, too,
// would delay the rates, the metrics and the end of an outage.

const (
	// serversPerProbe is how many servers the probes read on average. With more, only some probes
	// read the services that are steady and healthy, and only those that have had requests.
	serversPerProbe = 1000
	// serversPerRoute is what the backend of a route adds to that number. It usually has few servers,
	// but takes two requests of its own.
	serversPerRoute = 4
	// maxProbes limits the probes from one such read to the next. The recent requests of package
	// requests need a read within 15 s.
	maxProbes = 5
)

// partialUpdater can leave out servers; *apply.Updater implements it.
type partialUpdater interface {
	ApplyChanges(ctx context.Context, pools adapter.Pools, permission apply.Permission) (apply.Result, error)
	ReadPart(ctx context.Context, part adapter.Part) (adapter.Actual, error)
}

var _ partialUpdater = (*apply.Updater)(nil)

// schedule is when a worker compares and reads everything. The zero value starts with a resync.
type schedule struct {
	resyncAt time.Time // from then on, a pass compares everything
	resyncs  uint64    // desiredState.resyncs of the last such pass
	probed   time.Time // the start of the last probe or resync
	probes   int       // since all servers were read
}

func (s *schedule) resyncNow() { s.resyncAt = time.Time{} }

// beginPass reports whether a pass must compare everything. requested is desiredState.resyncs.
func (s *schedule) beginPass(now time.Time, interval time.Duration, requested uint64) (resync bool) {
	if now.Before(s.resyncAt) && requested == s.resyncs {
		return false
	}
	*s = schedule{resyncAt: now.Add(interval), resyncs: requested, probed: now}
	return true
}

// untilProbe returns the time until the next probe.
func (s *schedule) untilProbe(now time.Time, interval time.Duration) time.Duration {
	if s.probed.IsZero() {
		s.probed = now
	}
	return s.probed.Add(interval).Sub(now)
}

// beginProbe reports whether a probe must read all servers, of which the load balancer has so many.
func (s *schedule) beginProbe(now time.Time, servers int) (all bool) {
	s.probed = now
	s.probes++
	all = s.probes*serversPerProbe >= servers || s.probes >= maxProbes
	if all {
		s.probes = 0
	}
	return all
}

// update makes a pass. It compares everything only if that is due.
func (w *worker) update(ctx context.Context, input desiredState) (apply.Result, error) {
	resync := w.schedule.beginPass(time.Now(), w.loop.agent.Resync, input.resyncs)
	if partial, ok := w.Updater.(partialUpdater); ok && !resync {
		return partial.ApplyChanges(ctx, input.pools(), w.permission(ctx))
	}
	return w.Apply(ctx, input.pools(), w.permission(ctx))
}

// readPart reads part, and the services for which a decision or an update waits. A guard uses only the
// reports about its own service, so a held removal needs no read of the others.
func (w *worker) readPart(ctx context.Context, part adapter.Part) (adapter.Actual, error) {
	partial, ok := w.Updater.(partialUpdater)
	if !ok {
		return w.Read(ctx)
	}

	input, _ := w.loop.shared.watch(w)
	part.Services = input.pools().Services.Unsteady()
	for name, urgent := range w.loop.shared.urgentServices() {
		if urgent {
			part.Services = append(part.Services, name)
		}
	}
	return partial.ReadPart(ctx, part)
}
