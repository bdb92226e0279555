package reconcile

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/x/errno"
	"github.com/gossip/gossip/lbsync/internal/pool"
	"github.com/gossip/gossip/lbsync/internal/source"
)

// This file stands in for HAProxy's health check in nginx. A guard holds the last server of a failed
// member, because only its agent may be down. Once its host is silent too, the hold saves no request,
// and whatever host gets its address later would get the requests. A refusal shows that the host lives.
// Its program may only restart, and without its agent nothing would bring the server back.

const (
	// These two are the defaults of HAProxy's check, "inter" and "fall".
	heldDialInterval = 2 * time.Second
	heldDialFailures = 3
	// isolatedWait is how long a silent server stays while the agent is isolated. The network of this
	// host is then the likely cause, and a held server works again before its member has rejoined.
	isolatedWait = 30 * time.Second
)

// heldDials sums up the attempts to connect to a held server. It is pure.
type heldDials struct {
	failures int       // consecutive
	down     time.Time // when failures reached its limit; zero before that
}

// after returns the state after one more attempt. A server that was down stays so, because a later
// answer can come from another host.
func (h heldDials) after(at time.Time, err error) heldDials {
	switch {
	case err == nil, errors.Is(err, errno.ConnRefused):
		h.failures = 0
	case unanswered(err):
		h.failures++
	}

	if h.failures >= heldDialFailures && h.down.IsZero() {
		h.down = at
	}
	return h
}

// unreachable reports whether the guards should stop holding the server.
func (h heldDials) unreachable(at time.Time, isolated bool) bool {
	if h.down.IsZero() {
		return false
	}
	return !isolated || at.Sub(h.down) >= isolatedWait
}

// dialHeld connects to the held servers of nginx until ctx ends, and keeps l.unreachable current.
func (l *Loop) dialHeld(ctx context.Context) {
	var services []string
	for _, w := range l.workers {
		if w.mayDialServers() {
			services = append(services, w.Config().Services...)
		}
	}
	if len(services) == 0 {
		return
	}
	slices.Sort(services)
	services = slices.Compact(services)

	tick := time.NewTicker(heldDialInterval)
	defer tick.Stop()
	dials := map[[2]string]heldDials{} // by service and server
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}

		keys, servers := l.uncheckedServers(services)
		errs := probeEach(ctx, servers)
		if ctx.Err() != nil {
			return
		}

		// Forget the servers that are not held any more.
		next := make(map[[2]string]heldDials, len(keys))
		for n, key := range keys {
			next[key] = dials[key].after(time.Now(), errs[n])
		}
		dials = next
		l.setUnreachable(dials)
	}
}

// uncheckedServers returns decide.Status.Unchecked of some services. keys has the service and the
// name of each server.
func (l *Loop) uncheckedServers(services []string) (keys [][2]string, servers []pool.Server) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, name := range services {
		for _, srv := range l.decider.Status(name).Unchecked {
			keys = append(keys, [2]string{name, srv.Name})
			servers = append(servers, srv)
		}
	}
	return keys, servers
}

// setUnreachable replaces l.unreachable, and asks for a decision if it has a server.
func (l *Loop) setUnreachable(dials map[[2]string]heldDials) {
	l.mu.Lock()
	defer l.mu.Unlock()

	isolated := source.Isolation(l.view) != ""
	l.unreachable = map[string][]string{}
	for key, h := range dials {
		if h.unreachable(time.Now(), isolated) {
			l.unreachable[key[0]] = append(l.unreachable[key[0]], key[1])
			l.wake()
		}
	}
}
