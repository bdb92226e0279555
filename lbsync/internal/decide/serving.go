package decide

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/guard"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// RuleServing holds a removal until enough other servers are up.
const RuleServing guard.Rule = "not_up"

// serves reports whether a server is up according to the load balancers.
func (f Facts) serves(name string, state pool.State) bool {
	if fact := f.Servers[name]; fact.HealthKnown {
		return fact.Up && !fact.Down
	}
	return state == pool.Active || state == pool.Suspect
}

// down returns 1 if a server is not up, and else 0.
func down(facts Facts, i *tracked) int {
	if facts.serves(i.Server.Name, i.State) {
		return 0
	}
	return 1
}

// holdUntilServing holds removals while too few other servers are up, because a new server gets no
// requests before its health check passes. A server that leaves stays until its replacement is up,
// at most for the drain timeout. A server that failed according to gossip, but passes
// the checks of the load balancer, stays if min_servers requires it. It does not hold unfit
// servers, or those in released.
func (s *service) holdUntilServing(at time.Time, d guard.Decision, facts Facts, released []string) guard.Decision {
	if !facts.Checked || d.Wait {
		return d
	}
	up := 0
	soon := 0
	for _, name := range d.Apply {
		switch i := s.instances[name]; {
		case facts.serves(name, i.State):
			up++
		case i.Ask == instance.Wants && (!i.Traffic() || i.State == pool.Probation && at.Before(i.Since.Add(s.rules.DrainTimeout))):
			soon++
		}
	}
	least := min(max(s.cfg.Guard.MinServers, 1), len(d.Apply)+len(d.Removed))
	if len(d.Apply) == 0 {
		least = 0 // an empty set is allowed
	}
	enough := max(up+soon, least)
	candidates := slices.Clone(d.Removed)
	slices.SortStableFunc(candidates, func(a, b string) int { // servers that are up first
		return cmp.Compare(down(facts, s.instances[a]), down(facts, s.instances[b]))
	})
	for _, name := range candidates {
		i := s.instances[name]
		need := enough
		serves := down(facts, i) == 0
		switch {
		case i.Ask.Dead() && serves:
			need = least
		case i.Ask.Dead(), i.Ask.Unfit(), !at.Before(i.AskSince.Add(s.rules.DrainTimeout)):
			need = 0
		}
		if up >= need || slices.Contains(released, name) {
			continue
		}
		if serves {
			up++
		}
		if !i.Ask.Announced() && d.Failed > 0 { // servers of standby sites were not counted
			d.Failed--
		}
		d.Removed = slices.DeleteFunc(d.Removed, func(n string) bool { return n == name })
		d.Apply = append(d.Apply, name)
		d.Held = append(d.Held, guard.Held{Name: name, Reason: "other servers are not up yet", Rule: RuleServing})
		d.Reason = "removals wait until other servers are up"
	}
	slices.Sort(d.Apply)
	slices.SortFunc(d.Held, func(a, b guard.Held) int { return strings.Compare(a.Name, b.Name) })
	return d
}

// holdStarting holds the working servers whose agents have just started, while they outnumber the other
// working servers, and at most for the drain timeout. Each agent begins with a short maintenance, so
// agents that start together would leave no server. It gives traffic to no server that had none.
func (s *service) holdStarting(at time.Time, d guard.Decision, want desired.Result, facts Facts, released []string) guard.Decision {
	starting := slices.DeleteFunc(slices.Clone(d.Removed), func(name string) bool {
		srv, _ := want.Server(name)
		i := s.instances[name]
		return !srv.Starting() || !facts.serves(name, i.State) || !at.Before(i.AskSince.Add(s.rules.DrainTimeout)) || slices.Contains(released, name)
	})
	if d.Wait || len(starting) == 0 {
		return d
	}
	up := 0
	for _, name := range d.Apply {
		if i := s.instances[name]; i.Ask == instance.Wants && i.Traffic() && facts.serves(name, i.State) {
			up++
		}
	}
	if up >= len(starting) {
		return d
	}
	d.Removed = slices.DeleteFunc(d.Removed, func(name string) bool { return slices.Contains(starting, name) })
	d.Apply = append(d.Apply, starting...)
	d.Reason = cmp.Or(d.Reason, "removals wait until other servers are up")
	for _, name := range starting {
		d.Held = append(d.Held, guard.Held{
			Name:   name,
			Reason: "most agents of the service have just started",
			Rule:   RuleServing,
		})
	}
	slices.Sort(d.Apply)
	slices.SortFunc(d.Held, func(a, b guard.Held) int { return strings.Compare(a.Name, b.Name) })
	return d
}

// removeDown ends the holds of max_removal and min_servers for servers that no member offers, once they
// fail the checks of all load balancers. Such a hold saves no request, and what passes the check later
// can be another host, or a former primary.
func (s *service) removeDown(d guard.Decision, facts Facts, trusted bool) guard.Decision {
	if !trusted {
		return d
	}
	d.Held = slices.DeleteFunc(d.Held, func(h guard.Held) bool {
		ask := s.instances[h.Name].Ask
		fact := facts.Servers[h.Name]
		gone := ask.Dead() || ask == instance.Left || ask == instance.Withdrew
		if h.Rule != guard.RuleBudget && h.Rule != guard.RuleFloor || !gone || !fact.Down || fact.Up {
			return false
		}
		d.Apply = slices.DeleteFunc(d.Apply, func(name string) bool { return name == h.Name })
		d.Removed = append(d.Removed, h.Name)
		return true
	})
	slices.Sort(d.Removed)
	if len(d.Held) == 0 && !d.Wait {
		d.Reason = ""
	}
	return d
}
