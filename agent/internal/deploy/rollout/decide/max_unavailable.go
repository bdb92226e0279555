package decide

import (
	"slices"

	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
)

// healthyFirst begins with the members whose containers all ran before, because the promotion waits
// for the workers of the first member.
func (s *step) healthyFirst(updated []string) []string {
	impaired := func(name string) int { return count(classify(s.Report(name), fine) == asBad) }
	return slices.SortedStableFunc(slices.Values(updated), func(a, b string) int { return impaired(a) - impaired(b) })
}

// untilProven returns the remaining members of a wave up to the first that can prove the candidate,
// or nil if none can. While it has passed nowhere, they go ahead, and are watched as the first wave is.
func untilProven(remaining []Member, wave int) (list []Member) {
	for _, m := range remaining {
		if m.Wave <= wave {
			list = append(list, m)
			if canProve(m) {
				return list
			}
		}
	}
	return nil
}

// admit lets the members in c.due begin their update, as far as the limit of unavailable members
// allows. If no member can be spared and none is changing, the rollout waits, and later stops.
// Arrange sets the limit, by default a quarter. Tests: waves_test.go, ../max_unavailable_test.go.
func (s *step) admit(c memberGroups) {
	p := &s.Decision.Progress

	// After members have left with the candidate, one canary goes alone. Prefer a member that can
	// prove the candidate.
	if c.retest && len(c.due) > 0 {
		if c.out > 0 {
			return
		}
		next := max(slices.IndexFunc(c.due, canProve), 0)
		p.Canary = c.due[next].Name
		c.due = c.due[next : next+1]
	}

	var servicesAtRisk []string // the services whose last server was passed over
	limitUsedUp := false        // a member was passed over, because broken ones use up the limit
	for _, m := range c.due {
		oneAtATime := s.onTrial() // until a member of an undo or repair has passed
		if c.out >= s.Plan.Limit || (oneAtATime && c.out > 0) {
			return
		}

		// Broken members use up the limit, too. But updating one, or a member without traffic, is free.
		costsCapacity := len(m.Serves) > 0 && !slices.Contains(c.broken, m.Name)
		if costsCapacity && c.out+len(c.broken) >= s.Plan.Limit {
			limitUsedUp = true
			continue
		}

		// The last server of a service waits for the members that are changing, unless all members
		// may be out at once.
		servedAlone := s.servedOnlyBy(m, c.drained)
		if len(servedAlone) > 0 && c.out > 0 && s.Plan.Limit < len(s.Members) {
			return
		}
		// If the other servers of such a service have failed, pass over m: the update of other
		// members may bring some of them back.
		if guarded := s.guarded(servedAlone, c); len(guarded) > 0 {
			servicesAtRisk = extend(servicesAtRisk, guarded...)
			continue
		}

		c.takeOut(m)
		p.Admit = append(p.Admit, m.Name)
		s.Confirm = append(s.Confirm, m.Name)
		if slices.Contains(s.Order.Excused, m.Name) {
			// The member was down at the last resume. From here on, its silence counts again.
			p.Back = union(p.Back, []string{m.Name})
		}
	}

	switch {
	case c.out > 0:
		// Members are changing, so the rollout is not stuck.
	case limitUsedUp:
		s.holdForBroken(c.broken, c.updated)
	case len(servicesAtRisk) > 0 && len(c.failed) > 0 && s.Plan.Kind() == kind.Repair:
		// The repair has failed on other members, and only a last server is left.
		s.holdForBroken(c.failed, c.updated)
	case len(servicesAtRisk) > 0:
		s.holdForCapacity(servicesAtRisk)
	}
}

// servedOnlyBy returns the services of which m is the last server in traffic. drained has the number
// of servers that the rollout has taken out, by service.
func (s *step) servedOnlyBy(m Member, drained map[string]int) (services []string) {
	for _, name := range m.Serves {
		if s.Servers[name]-drained[name] <= 1 {
			services = append(services, name)
		}
	}
	return services
}
