package decide

import (
	"cmp"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/x/guard"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// RuleServing holds a removal until enough other servers are up.
const RuleServing guard.Rule = "not_up"

// serves reports whether a server is up according to the load balancers. If none reports its
// health, a server with traffic counts as up once its probation is over.
func (f Facts) serves(name string, state pool.State) bool {
	if fact := f.Servers[name]; fact.HealthKnown {
		return fact.Up && !fact.Down
	}
	return state == pool.Active || state == pool.Suspect
}

// servingFirst returns a copy of names in which the servers that are up come first.
func (s *service) servingFirst(names []string, facts Facts) []string {
	var up, down []string
	for _, name := range names {
		if facts.serves(name, s.instances[name].State) {
			up = append(up, name)
		} else {
			down = append(down, name)
		}
	}
	return append(up, down...)
}

// countServing counts the named servers that are up, and those that are expected to be up soon:
// they are about to be added, or have been on probation for less than the drain timeout.
func (s *service) countServing(at time.Time, names []string, facts Facts) (up, soon int) {
	for _, name := range names {
		i := s.instances[name]
		recentlyAdded := i.State == pool.Probation && at.Before(i.Since.Add(s.rules.DrainTimeout))
		switch {
		case facts.serves(name, i.State):
			up++
		case i.Ask == instance.Wants && (!i.Traffic() || recentlyAdded):
			soon++
		}
	}
	return up, soon
}

// holdExpired reports whether a server has asked for its removal for the drain timeout or longer.
func (s *service) holdExpired(at time.Time, i *tracked) bool {
	return !at.Before(i.AskSince.Add(s.rules.DrainTimeout))
}

// holdUntilServing holds removals while too few other servers are up, because a new server gets no
// requests before its health check passes. A server that leaves stays until its replacement is up,
// at most for the drain timeout. A server that failed according to gossip, but passes
// the checks of the load balancer, stays if min_servers requires it. It does not hold unfit
// servers, or those in released, whose removal an ack or apply_after allows.
func (s *service) holdUntilServing(at time.Time, d guard.Decision, facts Facts, released []string) guard.Decision {
	if !facts.Checked || d.Wait { // there are no health checks to go by, or nothing is decided yet
		return d
	}

	up, soon := s.countServing(at, d.Apply, facts) // of the servers that stay
	minimum := s.attainableMinimum(d)
	withReplacements := max(up+soon, minimum)

	for _, name := range s.servingFirst(d.Removed, facts) {
		i := s.instances[name]
		serves := facts.serves(name, i.State)

		var mayGo bool
		switch {
		case i.Ask.Dead() && serves: // its member has failed, but it still works
			mayGo = up >= minimum
		case i.Ask.Dead(), i.Ask.Unfit(), s.holdExpired(at, i): // it cannot serve, or has waited enough
			mayGo = true
		case i.withdrawal.deregistered && !serves: // only another program could answer there again
			mayGo = true
		default: // it leaves, and waits for its replacement
			mayGo = up >= withReplacements
		}
		if mayGo || slices.Contains(released, name) {
			continue
		}

		d = holdRemoval(d, name, i.announced())
		if serves {
			up++ // this server stays, so the next one may be free to go
		}
	}

	slices.Sort(d.Apply)
	sortHeld(d.Held)
	return d
}

// attainableMinimum returns min_servers, but at least 1, and no more than the number of servers in
// d. It returns 0 if the guards have allowed the service to become empty.
func (s *service) attainableMinimum(d guard.Decision) int {
	if len(d.Apply) == 0 {
		return 0
	}
	existing := len(d.Apply) + len(d.Removed)
	return min(max(s.cfg.Guard.MinServers, 1), existing)
}

// holdRemoval takes back the removal of a server, and holds it until other servers are up.
func holdRemoval(d guard.Decision, name string, announced bool) guard.Decision {
	// d.Failed counts the unannounced removals for max_removal. It can be 0 already, because it
	// omits the servers of standby sites.
	if !announced && d.Failed > 0 {
		d.Failed--
	}
	d.Removed = slices.DeleteFunc(d.Removed, func(n string) bool { return n == name })
	d.Apply = append(d.Apply, name)
	d.Held = append(d.Held, guard.Held{Name: name, Reason: "other servers are not up yet", Rule: RuleServing})
	d.Reason = "removals wait until other servers are up"
	return d
}

// holdStarting protects a service whose agents all restart at once. Each agent begins with a short
// maintenance, which would leave the service without servers. So servers that still work in the load
// balancer keep their traffic during that maintenance, if they outnumber the other working servers,
// and at most for the drain timeout.
//
// It gives traffic to no server that had none. It does not hold the servers in released, whose
// removal an ack or apply_after allows.
//
// The agents cannot do this: only gossip-lbsync knows which servers still had traffic, and a
// starting agent cannot know whether it has missed a release.
func (s *service) holdStarting(
	at time.Time, d guard.Decision, want desired.Result, facts Facts, released []string,
) guard.Decision {
	var starting []string
	for _, name := range d.Removed {
		srv, _ := want.Server(name)
		i := s.instances[name]
		worksWhileStarting := srv.Starting() && facts.serves(name, i.State)
		if worksWhileStarting && !s.holdExpired(at, i) && !slices.Contains(released, name) {
			starting = append(starting, name)
		}
	}
	if d.Wait || len(starting) == 0 {
		return d
	}

	// Count the other working servers: they stay, want traffic, and already serve.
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
	sortHeld(d.Held)
	return d
}

// removeDown removes servers that only max_removal or min_servers still holds, if no member offers
// them and they fail the checks of all load balancers. Where no load balancer checks a server, it must
// be in unreachable. Keeping such a server saves no request. It is also a risk: another host or a former
// primary may later answer at its address. Nothing is removed unless the list of members is trusted.
func (s *service) removeDown(d guard.Decision, facts Facts, unreachable []string, trusted bool) guard.Decision {
	if !trusted {
		return d
	}

	stillHeld := d.Held[:0]
	for _, h := range d.Held {
		fact := facts.Servers[h.Name]
		down := !fact.Up && (fact.Down || slices.Contains(unreachable, h.Name))
		if !HeldByLimit(h) || !s.instances[h.Name].gone() || !down {
			stillHeld = append(stillHeld, h)
			continue
		}
		d.Apply = slices.DeleteFunc(d.Apply, func(name string) bool { return name == h.Name })
		d.Removed = append(d.Removed, h.Name)
	}
	d.Held = stillHeld

	slices.Sort(d.Removed)
	if len(d.Held) == 0 && !d.Wait {
		d.Reason = ""
	}
	return d
}

// HeldByLimit reports whether the setting max_removal or min_servers holds a removal.
func HeldByLimit(h guard.Held) bool { return h.Rule == guard.RuleBudget || h.Rule == guard.RuleFloor }

// gone reports whether no member offers the server.
func (i *tracked) gone() bool {
	return i.Ask.Dead() || i.Ask == instance.Left || i.Ask == instance.Withdrew
}
