package decide

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/guard"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

// RuleWhileUp holds the server of a failed member that passes the check of a load balancer.
const RuleWhileUp guard.Rule = "keep_while_up"

// working returns the servers of failed members that stay on the evidence of the agent, or of a load
// balancer. It needs no saved state, so a restart of either program ends no hold.
func (s *service) working(view View, want desired.Result, facts Facts) (held []guard.Held) {
	byAgent := func(name string) bool {
		srv, ok := want.Server(name)
		return ok && view.Measured && srv.Held()
	}
	maps.DeleteFunc(s.released, func(name string, _ bool) bool { return !byAgent(name) })
	route := routeOf(want)
	for name, i := range s.instances {
		switch {
		case !i.Ask.Dead(), route.standby(i.Server):
		case byAgent(name) && (i.Traffic() || !s.released[name]):
			held = append(held, guard.Held{Name: name, Reason: "the agent holds it", Rule: guard.RuleView})
		case s.cfg.Guard.KeepWhileUp && i.Traffic() && i.Server.Site == "" && mayBeUp(facts.Servers[name]) && !replaced(want, i):
			held = append(held, guard.Held{
				Name:   name,
				Reason: "it has not failed the health check of the load balancer",
				Rule:   RuleWhileUp,
			})
		}
	}
	return held
}

// mayBeUp is also true while no load balancer has reported, as after a restart.
func mayBeUp(f instance.Fact) bool { return f.Up || !f.HealthKnown }

// replaced reports whether a live member has the address and port of a server, and so answers its check.
func replaced(want desired.Result, i *tracked) bool {
	return slices.ContainsFunc(want.Servers, func(srv desired.Server) bool {
		return !srv.Ask.Dead() && srv.Addr == i.Server.Addr && srv.Port == i.Server.Port
	})
}

// decideWith is guard.Decide, and holds the servers of working that are not in released. They use none
// of max_removal.
func decideWith(r guard.Request, working []guard.Held, released []string) guard.Decision {
	var held []guard.Held
	inGrace := make(map[string]bool, len(r.Wanted))
	for _, name := range r.Wanted {
		inGrace[name] = true
	}
	r.Wanted = slices.Clip(r.Wanted)
	for _, h := range working {
		if !inGrace[h.Name] && !slices.Contains(released, h.Name) {
			held = append(held, h)
			r.Wanted = append(r.Wanted, h.Name)
		}
	}
	d := guard.Decide(r)
	if len(held) > 0 && !d.Wait {
		d.Held = append(d.Held, held...)
		slices.SortFunc(d.Held, func(a, b guard.Held) int { return strings.Compare(a.Name, b.Name) })
		d.Reason = cmp.Or(d.Reason, "servers of failed members stay while they may work")
	}
	return d
}
