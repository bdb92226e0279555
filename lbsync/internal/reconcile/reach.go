package reconcile

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// This file stands in for the health checks that a load balancer lacks. A release that listens only on
// loopback passes the checks of its own host. A service may use UDP, or be out of reach from here, so
// a server must accept connections after an update only if it did before.

const (
	dialPause = 100 * time.Millisecond
	// acceptedLife is how long a connection before an update counts. It covers a rollback and a repeated job.
	acceptedLife = time.Hour
)

// dial is the latest attempt of a question to connect to a server.
type dial struct {
	running bool
	ended   time.Time // zero before the first result
	err     error
}

// retryDue reports whether the last attempt has failed, and the pause after it is over.
func (d *dial) retryDue() bool {
	return d.err != nil && !d.running && time.Since(d.ended) > dialPause
}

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
		d := open.dials[key]

		// Before the update, connect once, and do not wait for the result.
		if !serving {
			if d == nil {
				l.dial(open, key, s.HostPort())
			}
			continue
		}

		// After the update, wait only for a server that has accepted a connection before.
		if l.accepted[key].IsZero() {
			continue
		}
		if d == nil || d.retryDue() {
			d = l.dial(open, key, s.HostPort())
		}
		switch {
		case d.ended.IsZero():
			v.add(verdict{waits: s.Name + " has not accepted a connection yet"})
		case d.err != nil:
			v.add(verdict{waits: s.Name + " no longer accepts connections: " + d.err.Error()})
		}
	}
	return v
}

// dial starts an attempt to connect to addr. The result of the previous attempt stays until this
// one has ended. The caller holds mu.
func (l *Loop) dial(open *question, key [2]string, addr string) *dial {
	if open.dials[key] == nil {
		open.dials[key] = &dial{}
	}
	d := open.dials[key]
	d.running = true
	go func() {
		err := probePort(context.Background(), addr)
		l.mu.Lock()
		defer l.mu.Unlock()
		*d = dial{ended: time.Now(), err: err}
		if err == nil {
			l.accepted[key] = d.ended
		}
	}()
	return d
}
