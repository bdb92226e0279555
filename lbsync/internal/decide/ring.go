package decide

import (
	"time"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// This file keeps the servers of a ring that are out of service, so that their keys do not move.

// beginRing prepares the first decision about a ring of Redis. Running proxies have kept the servers
// that are out of service, so a new one needs them too, or it would send their keys elsewhere. A failed
// memcached is left out: the other proxies drop it soon, and an autoscaler never brings it back.
//
// All servers begin as draining, with the weights of the whole ring. The decision then gives traffic
// to the healthy ones.
func (s *service) beginRing(at time.Time, view View) {
	if !s.cfg.Redis || s.rules.FailedGrace != config.Forever {
		return
	}

	for _, srv := range view.index.EvaluateAsIfAlive(s.cfg.Spec).Servers {
		// With a drain.timeout, the other proxies remove a server that drains or is critical.
		keptForever := srv.Interrupted() && s.rules.Interrupted == config.Forever
		onOtherRings := srv.Healthy() || srv.AwaitsShutdown() || keptForever
		if onOtherRings && !s.cfg.Spec.Drains(srv.Server) {
			s.instances[srv.Name] = &tracked{Instance: instance.Instance{Server: srv.Server, State: pool.Draining, Since: at}}
		}
	}
	s.set = s.build(at, "")
}

// updateInterrupted marks the servers of a ring that are expected to return.
func (s *service) updateInterrupted(at time.Time, want desired.Result) {
	for name, i := range s.instances {
		outOfService := i.Ask.Dead()
		if srv, offered := want.Server(name); offered {
			outOfService = srv.Interrupted()
		}
		onRing := s.cfg.Spec.Ring && i.State.In()
		interrupted := outOfService && onRing && !s.cfg.Spec.Drains(i.Server)

		if interrupted != i.Interrupted {
			s.unsaved = true
		}
		i.SetInterrupted(at, interrupted, s.rules)
	}
}

// interrupted returns the servers that keep their keys while they are out of service, unless that is
// planned. A cache still answers during a drain, and while its host installs patches before a reboot.
func (s *service) interrupted(want desired.Result) (names []string) {
	for _, srv := range s.set.Servers {
		if !s.instances[srv.Name].Interrupted {
			continue
		}
		now, offered := want.Server(srv.Name)
		planned := offered && (now.AwaitsShutdown() || now.TakenOut())
		if !planned {
			names = append(names, srv.Name)
		}
	}
	return names
}
