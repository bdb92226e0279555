package reconcile

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/pool"
	"github.com/gossip/gossip/lbsync/internal/route"
)

// minDownLogged is how long a server must be down to be logged.
const minDownLogged = 30 * time.Second

// serverHealth summarizes what a load balancer reports about its servers.
type serverHealth struct {
	outage   string         // backends without a working server; empty if there are none
	down     []string       // servers that are down, with the failed check
	longDown string         // servers that are down for minDownLogged or longer
	up       map[string]int // number of working servers by service
	// unserved has the services with a backend without a working server, and the first failed check.
	unserved map[string]string
	failing  map[string]string // by service: its first server that fails its check
	// slow has the services with servers that need longer than connect_timeout to connect. The
	// level is a fault if that applies to all working servers of a backend, and otherwise a
	// warning.
	slow map[string]api.Level
}

// healthCache keeps the summary of the last read. Most probes of a large load balancer read no server,
// and return the same list. Safe for concurrent use.
type healthCache struct {
	mu      sync.Mutex
	servers []adapter.ActualServer
	health  serverHealth
}

// of is healthOf. Do not modify the result.
func (c *healthCache) of(servers []adapter.ActualServer) serverHealth {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !sameRead(c.servers, servers) {
		c.servers = servers
		c.health = healthOf(servers)
	}
	return c.health
}

// sameRead reports whether two lists with servers are the same one. Adapters never modify a list.
func sameRead(a, b []adapter.ActualServer) bool {
	return len(a) > 0 && len(a) == len(b) && &a[0] == &b[0]
}

// healthOf summarizes the servers of a load balancer, which are sorted by pool.
func healthOf(servers []adapter.ActualServer) serverHealth {
	health := serverHealth{
		up:       map[string]int{},
		unserved: map[string]string{},
		failing:  map[string]string{},
		slow:     map[string]api.Level{},
	}

	var outages, longDown []string
	for _, backend := range splitByPool(servers) {
		name := backend[0].Pool
		service := backend[0].Service

		var up, slow int
		var down []string
		for i := range backend {
			s := &backend[i]
			switch {
			case s.Out, s.Draining:
				// A disabled server counts neither as up nor as down.
			case s.Health == adapter.Down:
				text := fmt.Sprintf("%s/%s is down", name, s.Name)
				if s.Found != "" {
					text += ": " + s.Found
				}
				down = append(down, text)
				if s.Failing { // its last check has failed; a server on probation is down without that
					health.failing[service] = cmp.Or(health.failing[service], text)
				}
				if s.For >= minDownLogged {
					longDown = append(longDown, s.Pool+"/"+s.Name)
				}
			default: // up, or not checked
				up++
				if s.Slow {
					slow++
				}
			}
		}
		health.up[service] += up
		health.down = append(health.down, down...)

		// A slow server passes its check, but takes longer to connect than a request may. That is a
		// fault if all working servers are slow, and a warning if some are.
		if slow > 0 && slow == up {
			health.slow[service] = api.LevelFault
		} else if slow > 0 {
			health.slow[service] = cmp.Or(health.slow[service], api.LevelWarn) // keep the fault of another backend
		}

		if up == 0 && !routeStarts(backend) {
			outages = append(outages, "no server of backend "+name+" takes traffic")
			if len(down) > 0 {
				health.unserved[service] = down[0]
			} else {
				health.unserved[service] = "all servers of backend " + name + " are disabled"
			}
		}
	}

	health.outage = strings.Join(outages, "; ")
	health.longDown = strings.Join(longDown, " ")
	return health
}

// routeStarts reports whether a backend belongs to a route, and all its servers await their first
// health check. Each new route begins that way, so it is no outage.
func routeStarts(backend []adapter.ActualServer) bool {
	_, isClaim := route.ClaimOf(backend[0].Service)
	return isClaim && !slices.ContainsFunc(backend, func(s adapter.ActualServer) bool {
		return s.Out || s.Draining || s.Failing || s.For >= minDownLogged
	})
}

// splitByPool cuts a list of servers that is sorted by pool into one list for each pool.
func splitByPool(servers []adapter.ActualServer) (pools [][]adapter.ActualServer) {
	for len(servers) > 0 {
		n := 1
		for n < len(servers) && servers[n].Pool == servers[0].Pool {
			n++
		}
		pools = append(pools, servers[:n])
		servers = servers[n:]
	}
	return pools
}

// isBalancer reports whether the target is a load balancer. A template may be for any program.
func isBalancer(cfg config.Target) bool {
	return cfg.HAProxy != nil || cfg.Nginx != nil || cfg.Twemproxy != nil
}

// emptyOf lists the services without servers: their clients get errors. It omits services that
// may be empty, and template targets, which need not be load balancers.
func emptyOf(input desiredState, cfg config.Target, services []config.Service) string {
	if !isBalancer(cfg) {
		return ""
	}

	var clauses []string
	for _, s := range services {
		e, used := input.sets[s.Name]
		if !used || s.Guard.AllowEmpty {
			continue
		}
		// nginx marks draining servers as down, and does not report that itself.
		allDrainInNginx := cfg.Nginx != nil && !e.set.HasReady()
		if len(e.set.Servers) == 0 || allDrainInNginx {
			clauses = append(clauses, noServers(s.Name))
		}
	}
	return strings.Join(clauses, "; ")
}

// outageOf returns an error if a load balancer has a service for which no server can take
// requests. It omits services that may be empty. Servers on probation count as working.
func outageOf(input desiredState, cfg config.Target, services []config.Service, actual adapter.Actual) error {
	if !isBalancer(cfg) {
		return nil
	}

	var errs []error
	for _, s := range services {
		e, ok := input.sets[s.Name]
		if !ok || s.Guard.AllowEmpty {
			continue
		}

		servers := e.set.Ready()
		if cfg.Twemproxy != nil { // draining servers stay on the ring
			servers = e.set.Servers
		}
		works := func(srv pool.Server) bool {
			return !slices.ContainsFunc(actual.Servers, func(a adapter.ActualServer) bool {
				return a.Service == s.Name && a.Name == srv.Name && a.Failing
			})
		}

		if len(servers) == 0 {
			errs = append(errs, fmt.Errorf("target %s: outage: %s", cfg.ID(), noServers(s.Name)))
		} else if !slices.ContainsFunc(servers, works) {
			errs = append(errs, fmt.Errorf("target %s: outage: all servers of service %s "+
				"fail the health checks of the load balancer", cfg.ID(), s.Name))
		}
	}
	return errors.Join(errs...)
}

func noServers(service string) string {
	return fmt.Sprintf("service %s has no servers (`%s` gives the reason)",
		service, suggest.Command("gossip-lbsync why", service, "MEMBER"))
}

// updateOutage updates the status, the metrics and the log with the health of the servers. A target
// that is in sync enters the state Outage while a backend has no working server, or a service has
// no servers at all. Any other state stays.
func (w *worker) updateOutage(actual adapter.Actual) {
	health := w.health.of(actual.Servers)
	if w.emptyServices != "" {
		health.outage = strings.Trim(w.emptyServices+"; "+health.outage, "; ")
	}
	unchecked := isBalancer(w.Config()) && !slices.ContainsFunc(actual.Servers, func(s adapter.ActualServer) bool {
		return s.Health != adapter.HealthUnknown
	})

	w.set(func(s *TargetStatus) {
		s.Unchecked = unchecked
		s.Down = health.down
		if s.State == InSync && health.outage != "" {
			s.enter(Outage)
		} else if s.State == Outage && health.outage == "" {
			s.enter(InSync)
		}
		if s.State == Outage {
			s.Error = health.outage
		} else if s.State == InSync {
			s.Error = ""
		}
		w.loop.metrics.inSync.set(w.ID(), s.State == InSync)
	})
	if w.up == nil || !maps.Equal(health.up, w.up) { // replacing the gauges of 500 routes at each probe is costly
		w.up = health.up
		w.loop.metrics.up(w.ID(), health.up)
	}

	w.changes.log("outage", health.outage, func() {
		if health.outage != "" {
			w.log.Error("outage: clients get errors", "reason", health.outage, "servers", strings.Join(health.down, "; "))
		} else {
			w.log.Info("end of the outage")
		}
	})
	w.changes.log("down", health.longDown, func() {
		if health.longDown != "" {
			w.log.Warn("servers fail the health checks of the load balancer, but their members are alive",
				"servers", strings.Join(health.down, "; "))
		}
	})
}
