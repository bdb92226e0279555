package reconcile

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// minDownLogged is how long a server must be down to be logged.
const minDownLogged = 30 * time.Second

// serverHealth summarizes what a load balancer reports about its servers.
type serverHealth struct {
	outage string         // backends without a working server; empty if there are none
	down   []string       // servers that are down, with the failed check
	long   string         // servers that are down for minDownLogged or longer
	up     map[string]int // number of working servers by service
	// unserved has the services with a backend without a working server, and the first failed check.
	unserved map[string]string
	failing  map[string]string    // by service: its first server that fails its check
	slow     map[string]api.Level // by service: a fault if all working servers of a backend are Slow, a warning if some are
}

func healthOf(servers []adapter.ActualServer) serverHealth {
	t := serverHealth{
		up:       map[string]int{},
		unserved: map[string]string{},
		failing:  map[string]string{},
		slow:     map[string]api.Level{},
	}
	var outages, long []string
	for len(servers) > 0 {
		name := servers[0].Pool
		service := servers[0].Service
		up := 0
		down := []string{}
		slow := 0
		for ; len(servers) > 0 && servers[0].Pool == name; servers = servers[1:] {
			s := servers[0]
			t.up[s.Service] += 0
			switch {
			case s.Out, s.Draining:
			case s.Health == adapter.Down:
				text := fmt.Sprintf("%s/%s is down", name, s.Name)
				if s.Found != "" {
					text += ": " + s.Found
				}
				down = append(down, text)
				if s.Failing {
					t.failing[service] = cmp.Or(t.failing[service], text)
				}
				if s.For >= minDownLogged {
					long = append(long, s.Pool+"/"+s.Name)
				}
			default:
				up++
				t.up[s.Service]++
				if s.Slow {
					slow++
				}
			}
		}
		t.down = append(t.down, down...)
		if slow > 0 && slow == up {
			t.slow[service] = api.LevelFault
		} else if slow > 0 {
			t.slow[service] = cmp.Or(t.slow[service], api.LevelWarn)
		}
		if up == 0 {
			outages = append(outages, "no server of backend "+name+" takes traffic")
			t.unserved[service] = append(down, "all servers of backend "+name+" are disabled")[0]
		}
	}
	t.outage = strings.Join(outages, "; ")
	t.long = strings.Join(long, " ")
	return t
}

// isBalancer reports whether the target is a load balancer. A template may be for any program.
func isBalancer(cfg config.Target) bool {
	return cfg.HAProxy != nil || cfg.Nginx != nil || cfg.Twemproxy != nil
}

// emptyOf lists the services without servers: their clients get errors. It omits services that
// may be empty, and template targets, which need not be load balancers.
func emptyOf(o desiredState, cfg config.Target, services []config.Service) string {
	if !isBalancer(cfg) {
		return ""
	}
	var clauses []string
	for _, s := range services {
		if e, ok := o.sets[s.Name]; ok && !s.Guard.AllowEmpty && (len(e.set.Servers) == 0 || cfg.Nginx != nil && len(e.set.Ready()) == 0) {
			clauses = append(clauses, noServers(s.Name))
		}
	}
	return strings.Join(clauses, "; ")
}

// outageOf returns an error if a load balancer has a service for which no server can take
// requests. It omits services that may be empty. Servers on probation count as working.
func outageOf(o desiredState, cfg config.Target, services []config.Service, actual adapter.Actual) error {
	if !isBalancer(cfg) {
		return nil
	}
	var errs []error
	for _, s := range services {
		e, ok := o.sets[s.Name]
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
			errs = append(errs, fmt.Errorf("target %s: outage: all servers of service %s fail the health checks of the load balancer", cfg.ID(), s.Name))
		}
	}
	return errors.Join(errs...)
}

func noServers(service string) string {
	return fmt.Sprintf("service %s has no servers (`gossip-lbsync why %[1]s MEMBER` gives the reason)", service)
}

// updateOutage reports an outage if no server of a backend works although the load balancer is
// in sync.
func (w *worker) updateOutage(actual adapter.Actual) {
	t := healthOf(actual.Servers)
	if w.empty != "" {
		t.outage = strings.Trim(w.empty+"; "+t.outage, "; ")
	}
	unchecked := isBalancer(w.Config()) && !slices.ContainsFunc(actual.Servers, func(s adapter.ActualServer) bool {
		return s.Health != adapter.HealthUnknown
	})
	w.set(func(s *TargetStatus) {
		s.Unchecked = unchecked
		s.Down = t.down
		if s.State == InSync && t.outage != "" {
			s.enter(Outage)
		} else if s.State == Outage && t.outage == "" {
			s.enter(InSync)
		}
		if s.State == Outage {
			s.Error = t.outage
		} else if s.State == InSync {
			s.Error = ""
		}
		w.loop.metrics.inSync.set(w.ID(), s.State == InSync)
	})
	w.loop.metrics.up(w.ID(), t.up)
	w.changes.log("outage", t.outage, func() {
		if t.outage != "" {
			w.log.Error("outage: clients get errors", "reason", t.outage, "servers", strings.Join(t.down, "; "))
		} else {
			w.log.Info("end of the outage")
		}
	})
	w.changes.log("down", t.long, func() {
		if t.long != "" {
			w.log.Warn("servers fail the health checks of the load balancer, but their members are alive", "servers", strings.Join(t.down, "; "))
		}
	})
}
