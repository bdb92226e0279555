package decide

import (
	"time"

	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// This file lets a service without saved state continue from the running load balancers. That is the
// state at the first start after init, which has already given HAProxy its servers.
//
// Such a service waits for a trusted list of members, because an incomplete one would remove servers.
// But a host can die during that wait. So if the list explains each server of the load balancers, they
// count as the earlier set, and the service goes on as after a restart.

// beginWithRunning prepares the first decision. Any server that the load balancers still have begins as
// removing, so that its sessions can be closed. The decision gives traffic to those that want it.
func (s *service) beginWithRunning(at time.Time, view View, facts Facts) {
	if s.cfg.IsRoutes() {
		s.continueAsKnown(at) // it never has servers, and must not make its target wait
		return
	}
	if s.cfg.Spec.Ring || len(facts.Servers) == 0 {
		return
	}

	running := s.runningServers(view, facts)
	trusted := view.Distrust == ""
	// Only with Counted has every target reported its servers.
	complete := facts.Counted && len(running) == len(facts.Servers)
	closesSessions := s.cfg.TCP || s.cfg.GRPC
	switch {
	case trusted && closesSessions:
		for _, srv := range running {
			s.track(at, srv, pool.Removing)
		}
	case !trusted && complete:
		for _, srv := range running {
			if facts.Servers[srv.Name].Disabled {
				s.track(at, srv, pool.Removing)
			} else {
				s.track(at, srv, pool.Active)
			}
		}
		s.continueAsKnown(at)
	}
}

// continueAsKnown makes the tracked servers the earlier set.
func (s *service) continueAsKnown(at time.Time) {
	s.known = true
	s.unsaved = true
	s.set = s.build(at, "")
}

// runningServers returns the servers that the load balancers have, and that a member offers at the same
// address, or has offered during the wait. That includes failed members.
func (s *service) runningServers(view View, facts Facts) (running []pool.Server) {
	offered := map[string]pool.Server{}
	for name, i := range s.instances {
		offered[name] = i.Server
	}
	for _, srv := range view.index.EvaluateAsIfAlive(s.cfg.Spec).Servers {
		offered[srv.Name] = srv.Server
	}

	for name, fact := range facts.Servers {
		if srv, ok := offered[name]; ok && fact.Addr == srv.AddrPort() {
			running = append(running, srv)
		}
	}
	return running
}

// track begins to follow a server that the load balancers have in a state.
func (s *service) track(at time.Time, srv pool.Server, state pool.State) {
	s.instances[srv.Name] = &tracked{Instance: instance.Instance{Server: srv, State: state, Since: at}, gen: s.gen}
}
