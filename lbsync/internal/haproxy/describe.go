package haproxy

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
	"github.com/gossip/gossip/lbsync/internal/haproxy/plan"
)

// This file converts the servers of HAProxy to the form that all adapters report.

// describe converts the servers of a backend, sorted by name. A slot gets the name of its member, and
// unused slots are left out. It also records the slots with sessions in a.busy, so that no other
// member gets them.
func (a *Adapter) describe(be config.Backend, servers map[string]plan.Server) []adapter.ActualServer {
	usesSlots := be.Servers == config.ServersSlots
	var members map[int]string
	if usesSlots {
		members = a.slots.of(be.Name).members()
		a.busy[be.Name] = map[string]bool{}
	}
	sticky := a.sticky(be.Name)
	idle := sync.OnceValue(func() map[string]bool { return a.idleByTemplate(be) }) // seldom needed

	out := make([]adapter.ActualServer, 0, len(servers))
	for _, name := range slices.Sorted(maps.Keys(servers)) {
		s := servers[name]
		if usesSlots {
			name = members[slotNumber(s.Name)]
			a.busy[be.Name][s.Name] = s.Used > 0
			if name == "" || (s.InMaint() && s.Used == 0) {
				continue // an unused slot
			}
		}

		sessions := s.Used
		if sticky {
			sessions = -1 // unknown: sticky clients may return to a server without sessions
		}
		out = append(out, adapter.ActualServer{
			Pool:     be.Name,
			Service:  be.Service,
			Name:     name,
			Addr:     s.Addr.Addr(),
			Port:     s.Addr.Port(),
			Weight:   s.Weight,
			Health:   health(s),
			Draining: s.Weight == 0 || s.ServerState.Draining(),
			Out:      s.InMaint(),
			Unused:   (s.Weight == 0 || s.InMaint()) && a.isReady(be, name) && idle()[s.Name],
			Sessions: sessions,
			InFlight: s.Used,
			Found:    explainCheck(s.Found),
			For:      s.Since,
			Failing:  health(s) == adapter.Down && checkFailed(s.Found),
			Counters: counters(be, s),
			Slow:     a.slow(be, s),
		})
	}

	if usesSlots {
		slices.SortFunc(out, func(a, b adapter.ActualServer) int { return strings.Compare(a.Name, b.Name) })
	}
	return out
}

// idleByTemplate returns the servers that a template has disabled or given the weight 0, by their names
// in the file.
func (a *Adapter) idleByTemplate(be config.Backend) map[string]bool {
	if !a.Templated() {
		return nil
	}
	idle := map[string]bool{}
	for _, s := range conf.Servers(a.rendered.backends[be.Name].Inherit(a.main.defaults)) {
		idle[s.Name] = s.Weight == 0 || s.Disabled
	}
	return idle
}

// isReady reports whether a server could get new connections when the file was rendered.
func (a *Adapter) isReady(be config.Backend, name string) bool {
	s, listed := a.pools.Services[be.Service].Server(name)
	return listed && !s.Draining()
}

// joinDescribed returns the servers of all backends as last read, sorted by backend and name.
func (a *Adapter) joinDescribed() []adapter.ActualServer {
	var lists [][]adapter.ActualServer
	for _, name := range slices.Sorted(maps.Keys(a.described)) {
		lists = append(lists, a.described[name])
	}
	return slices.Concat(lists...)
}

// slow reports whether a check that only connects has passed after more than connect_timeout.
func (a *Adapter) slow(be config.Backend, s plan.Server) bool {
	status := plan.CheckStatus(s.Found)
	onlyConnected := status == "L4OK" || status == "L6OK"
	if !onlyConnected || be.ConnectTimeout <= 0 || s.Took <= be.ConnectTimeout {
		return false
	}
	// With TLS or servers of another site, the timeout in the file can be above the configured one.
	return s.Took > connectTimeout(be, a.pools.Services[be.Service])
}

// counters converts the statistics of an HTTP server. HAProxy counts a retry on another server as a
// redispatch, and with retry-on also as a retry, so Retried is the larger count and not the sum. If
// the server is a slot, its counters include the members that had the slot before.
func counters(be config.Backend, s plan.Server) adapter.Counters {
	r := s.Requests
	if !r.HTTP || be.Mode == config.ModeGRPC {
		return adapter.Counters{}
	}
	return adapter.Counters{
		ID:        s.Name,
		Shared:    be.Servers == config.ServersSlots,
		Attempts:  r.Sessions - int64(s.Open),
		Retried:   max(r.Retries, r.Redispatches),
		Answered:  r.Responses,
		Failed:    r.Status5xx,
		Refused:   r.ConnectErrors,
		Faults:    r.ResponseErrors,
		Aborts:    r.Aborts,
		Open:      int64(s.Open),
		Assigned:  r.Sessions,
		Interim:   r.Informational,
		Abandoned: r.ClientAborts,
		Unanswered: r.Sessions - int64(s.Open) - r.Responses - r.Informational -
			r.ConnectErrors - r.Retries - r.Redispatches,
	}
}

// explainCheck adds why a server is down although its last check passed.
func explainCheck(found string) string {
	switch status := plan.CheckStatus(found); {
	case strings.HasSuffix(status, "OK"):
		return found + ", waiting for more checks to pass (rise)"
	case status == "L7OKC":
		return found + ", so it gets no new clients (disable-on-404)"
	}
	return found
}

// checkFailed reports whether the result of a check is a failure.
func checkFailed(found string) bool {
	status := plan.CheckStatus(found)
	return slices.ContainsFunc([]string{"ERR", "TOUT", "CON", "RSP", "STS"}, func(end string) bool {
		return strings.HasSuffix(status, end)
	})
}

// sticky reports whether clients of the backend return to the server that they had before.
func (a *Adapter) sticky(backend string) bool {
	b, rendered := a.rendered.backends[backend]
	return rendered && (sticky(b.Section) || sticky(a.main.defaults))
}

func sticky(backend conf.Section) bool { return backend.Has("cookie") || backend.Has("stick") }

// health returns what HAProxy reports about a server.
func health(s plan.Server) adapter.Health {
	switch {
	case s.InMaint():
		return adapter.HealthUnknown
	case !s.Up(): // also without its own check: by its agent, or by the server that it tracks
		return adapter.Down
	case s.HealthKnown():
		return adapter.Up
	default:
		return adapter.HealthUnknown
	}
}
