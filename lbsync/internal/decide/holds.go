package decide

import (
	"cmp"
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/x/guard"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

// RuleWhileUp holds the server of a failed member that passes the check of a load balancer.
const RuleWhileUp guard.Rule = "keep_while_up"

// holdsByEvidence returns the servers of failed members that stay because they may still work: the
// agent holds them on the evidence of its probes, or keep_while_up is set and they have not failed
// the check of a load balancer. It needs no saved state, so a restart of either program ends no
// hold.
func (s *service) holdsByEvidence(view View, want desired.Result, facts Facts) (held []guard.Held) {
	byAgent := func(name string) bool {
		srv, ok := want.Server(name)
		return ok && view.Measured && srv.Held()
	}

	// s.released has the servers whose removal an ack or apply_after has allowed. Forget that
	// permission once the agent stops holding the server.
	maps.DeleteFunc(s.released, func(name string, _ bool) bool { return !byAgent(name) })

	route := routeOf(want)
	for name, i := range s.instances {
		// Only failed members need a hold, and guards ignore the sites that have no traffic.
		if !i.Ask.Dead() || route.standby(i.Server) {
			continue
		}

		// The agent's hold does not bring back a server that was removed with such a permission.
		// keep_while_up keeps only local servers that still have traffic, and not if a live member
		// has taken over the address, because that member would answer the check.
		removedByPermission := s.released[name] && !i.Traffic()
		keepWhileUp := s.cfg.Guard.KeepWhileUp && i.Traffic() && i.Server.Site == ""
		switch {
		case byAgent(name) && !removedByPermission:
			held = append(held, guard.Held{Name: name, Reason: "the agent holds it", Rule: guard.RuleView})
		case keepWhileUp && mayBeUp(facts.Servers[name]) && !replaced(want, i):
			held = append(held, guard.Held{
				Name:   name,
				Reason: "it has not failed the health check of the load balancer",
				Rule:   RuleWhileUp,
			})
		}
	}
	return held
}

// mayBeUp reports whether a load balancer has the server as up, or none has reported yet, as after
// a restart.
func mayBeUp(f instance.Fact) bool { return f.Up || !f.HealthKnown }

// replaced reports whether a live member has the address and port of a server, and so answers its check.
func replaced(want desired.Result, i *tracked) bool {
	return slices.ContainsFunc(want.Servers, func(srv desired.Server) bool {
		return !srv.Ask.Dead() && srv.Addr == i.Server.Addr && srv.Port == i.Server.Port
	})
}

// decideWithHolds runs guard.Decide with additional holds: the servers in working stay, unless
// their removal is allowed by released. Package guard sees them as wanted, so they use none of
// max_removal.
func decideWithHolds(r guard.Request, working []guard.Held, released []string) guard.Decision {
	// A failed server is wanted anyway during failed_grace, so it is not reported as held yet.
	inGrace := make(map[string]bool, len(r.Wanted))
	for _, name := range r.Wanted {
		inGrace[name] = true
	}

	var held []guard.Held
	r.Wanted = slices.Clip(r.Wanted) // append must not write into the caller's array
	for _, h := range working {
		if !inGrace[h.Name] && !slices.Contains(released, h.Name) {
			held = append(held, h)
			r.Wanted = append(r.Wanted, h.Name)
		}
	}

	d := guard.Decide(r)
	if len(held) > 0 && !d.Wait {
		d.Held = append(d.Held, held...)
		sortHeld(d.Held)
		d.Reason = cmp.Or(d.Reason, "servers of failed members stay while they may work")
	}
	return d
}
