package reconcile

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// This file stands in for the health checks that a load balancer lacks. A release that listens only on
// loopback passes the checks of its own host. A service may use UDP, or be out of reach from here, so
// a server must accept connections after an update only if it did before.

const (
	reachInterval = 100 * time.Millisecond
	// acceptedLife is how long a connection before an update counts. It covers a rollback and a repeated job.
	acceptedLife = time.Hour
)

// unchecked returns the servers for which the load balancer has no health check.
func (t targetState) unchecked(service string, servers []pool.Server) []pool.Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s pool.Server) bool {
		return slices.ContainsFunc(t.actualOf(service, []pool.Server{s}), func(a adapter.ActualServer) bool {
			return a.Health != adapter.HealthUnknown
		})
	})
}

// testConnections connects to servers in the background. Before an update (serving is false), that
// only records which of them accept connections. Afterwards (serving is true), the verdict makes
// the update wait until those accept connections again. The caller holds mu.
func (l *Loop) testConnections(open *question, service string, servers []pool.Server, serving bool) (v verdict) {
	maps.DeleteFunc(l.accepted, func(_ [2]string, at time.Time) bool { return time.Since(at) > acceptedLife })

	for _, s := range servers {
		if !s.Addr.IsValid() {
			continue
		}
		key := [2]string{service, s.Name}
		if serving {
			v.add(l.acceptsAgain(open, key, s))
		} else if !open.probed[key] {
			open.probed[key] = true
			go l.noteAccepting(key, s.AddrPort())
		}
	}
	return v
}

// noteAccepting connects to a server once, and records a success. The update does not wait for it.
func (l *Loop) noteAccepting(key [2]string, addr netip.AddrPort) {
	if port := l.prober.Await(context.Background(), addr, reachInterval); port.Accepted() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.accepted[key] = port.Began
	}
}

// acceptsAgain returns the verdict on a server after its update. It waits only for a server that has
// accepted a connection before, and counts only attempts since the question. The caller holds mu.
func (l *Loop) acceptsAgain(open *question, key [2]string, s pool.Server) verdict {
	if last := l.accepted[key]; last.IsZero() || !last.Before(open.first) {
		return verdict{}
	}

	port := l.prober.Last(s.AddrPort())
	current := !port.Began.Before(open.first)
	if current && port.Accepted() {
		l.accepted[key] = port.Began
		return verdict{}
	}

	l.prober.Probe(s.AddrPort(), reachInterval, nil) // the agent repeats its question
	if current {
		return verdict{waits: s.Name + " no longer accepts connections: " + port.Err.Error()}
	}
	return verdict{waits: s.Name + " has not accepted a connection yet"}
}
