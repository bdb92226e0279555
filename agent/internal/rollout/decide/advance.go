package decide

import (
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/rollout/kind"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// census sorts the members for advance.
type census struct {
	due             []Member // in this wave or an earlier one, and not yet admitted
	remaining       []Member // in any wave
	updated, silent []string
	left            []string // after their handlers began
	out             int
	drained         map[string]int // by service: members that are out, but still listed as serving
	proven          bool           // the candidate has passed the checks of a member
	retest          bool           // the next member is a canary, because others have left

	// Only a rollout that restores a release continues with failed members.
	failed []string
	broken []string // served before their failure, and count against the limit
	again  []Member // have failed in an earlier attempt, and follow all others
}

func (s *step) census() census {
	c := census{drained: map[string]int{}}
	for _, m := range s.Members {
		// A member may still be drained by the rollout before, which a write of the key has ended.
		r := s.Report(m.Name)
		out := s.out(m) || m.Up && s.Reports[m.Name].Changing()
		if out {
			c.takeOut(m)
		}
		switch {
		case r.Touched && r.Busy() && (s.gone(m) || m.Up && r.Retired):
			c.left = append(c.left, m.Name)
		case s.excused(m):
			c.proven = c.proven || s.proves(r)
		case !m.Up && (out || r.Phase == api.PhaseUpdated):
			c.silent = append(c.silent, m.Name)
		case out || !m.Up:
		case r.failed() && s.Plan.Kind().Restores():
			s.setAside(&c, m)
		case r.Phase == api.PhaseUpdated:
			c.updated, c.proven = append(c.updated, m.Name), c.proven || s.proves(r)
		default:
			c.remaining = append(c.remaining, m)
			if m.Wave <= s.Decision.Progress.Wave {
				c.due = append(c.due, m)
			}
		}
	}
	if len(c.remaining) == 0 {
		c.due = c.again
		c.remaining = c.again
	}
	retested := s.Decision.Progress.Retested
	c.retest = len(c.remaining) > 0 && len(extend(retested, c.left...)) > len(retested)
	return c
}

func (c *census) takeOut(m Member) {
	c.out++
	for _, name := range m.Serves {
		c.drained[name]++
	}
}

func (s *step) proves(r Report) bool {
	return r.Phase == api.PhaseUpdated && !r.Unhealthy && (!r.Idle || !s.Plan.Handled)
}

// canProve reports whether a member that passes would show that the candidate is good.
func canProve(m Member) bool { return !m.Critical && !m.Idle }

// advance admits members, begins the next wave, or promotes. It reports whether a wave is under watch.
func (s *step) advance() (watching bool) {
	p, d, c := &s.Decision.Progress, s.timers, s.census()
	if !c.retest {
		p.Canary = ""
	}
	waves := s.Plan.lastWave(s.Members)
	switch {
	case len(c.silent) > 0:
		p.Wait(codeNoAnswer, "waiting for "+phrase.Some(c.silent)+": no answer")
		return false
	case s.Blocked != "":
		p.Wait(codeOtherRollout, s.Blocked)
		p.WaitsFor = s.BlockedBy
		return false
	case s.failRestore(c), s.holdForLeaves(c.left), s.holdForBystanders():
		return false
	case c.out == 0 && slices.Contains(c.updated, p.Canary):
	case c.out == 0 && s.onTrial() && c.proven && len(c.updated) > 0:
	case len(c.due) > 0 || c.out > 0:
		s.admit(c)
		return false
	case len(c.updated) == 0 && p.Wave >= waves:
		p.pause(codeNoMembers, plain("no selected member is up, so none has tested the candidate"))
		return false
	case !c.proven && p.Wave >= waves:
		s.fail(plain(s.unproven(c.updated)))
		return false
	case len(c.updated) > 0 && len(s.Cluster.Away) > 0 && !s.Plan.Away && !s.passed(d.away, s.Plan.Timeout()):
		p.Wait(codeTrafficAway, "waiting for the traffic to return from another site, so that requests test the candidate")
		return false
	}
	if d.watching.IsZero() || d.wave != p.Wave {
		d.watching = s.Now
		d.wave = p.Wave
	}
	switch ends := d.watching.Add(s.Plan.Watch()).UTC(); {
	case len(c.updated) == 0 && len(c.remaining) == 0:
		p.Wave = waves
	case len(c.updated) == 0: // the next member that is up takes the place of the first wave
		c.due = c.remaining[:1]
		s.admit(c)
	case !s.Order.Skips.Equal(ends) && !s.urgent() && !s.passed(d.watching, s.Plan.Watch()):
		p.Wait(codeWatch, fmt.Sprintf("watching wave %d for %v", p.Wave, s.Plan.Watch()))
		p.WatchEnds = ends
	case s.holdForLateCounts(), s.holdForErrors(), s.holdForRequests():
	default:
		s.endWatch(c)
	}
	return true
}

// urgent reports whether an undo ends an outage: only members that it has repaired serve. A watch would
// keep the others down, and leave all requests to these.
func (s *step) urgent() bool {
	return s.Plan.Kind().Undoes() && !slices.ContainsFunc(s.Members, func(m Member) bool {
		if r := s.Report(m.Name); r.Touched {
			return !r.Down
		}
		return len(m.Serves) > 0
	})
}

func (s *step) unproven(updated []string) string {
	updated = slices.DeleteFunc(updated, func(name string) bool { return !s.Report(name).Unhealthy })
	if len(updated) == 0 {
		return "the candidate has passed on no member that has a handler or template for the key"
	}
	return "the candidate has passed on no member: " + phrase.Some(updated) + " stayed critical"
}

// endWatch continues after the updated members have passed their watch: with a member that can prove the
// candidate if none has, or else with the approval, the next wave or the promotion.
func (s *step) endWatch(c census) {
	p := &s.Decision.Progress
	s.Confirm = s.soundFirst(c.updated)
	s.Watch = s.timers.watching.UnixNano()
	p.Warnings = extend(p.Warnings, slices.Concat(s.Cluster.Away, s.bystanderWarnings(), s.errorWarnings())...)
	if slices.Contains(c.updated, p.Canary) {
		p.Canary, p.Retested = "", extend(p.Retested, c.left...)
		return
	}
	if s.onTrial() && c.proven {
		p.Proven = true
		p.Attempt = s.attempt()
		c = s.census()
		if len(c.due) > 0 {
			s.admit(c)
			return
		}
	}
	c.due = untilProven(c.remaining, p.Wave+1)
	if !c.proven && c.due != nil {
		s.admit(c)
		return
	}
	switch {
	case s.holdForApproval():
	case s.needsSecondCanary(c):
		s.admit(c)
	case p.Wave < s.Plan.lastWave(s.Members):
		p.Wave++
		s.admit(s.census())
	default:
		s.Promote = true
	}
}

// needsSecondCanary reports whether c.due goes ahead of its wave. Containers that were down before
// cannot show that the candidate breaks them. If they are down on two members, they likely are on all.
func (s *step) needsSecondCanary(c census) bool {
	if len(c.updated) != 1 || s.Report(c.updated[0]).Parts == nil || c.due == nil {
		return false
	}
	inNextWave := 0
	for _, m := range c.remaining {
		inNextWave += count(m.Wave <= s.Decision.Progress.Wave+1)
	}
	return inNextWave > len(c.due)
}

// soundFirst begins with the members whose containers all ran before, because the promotion waits for
// the workers of the first member.
func (s *step) soundFirst(updated []string) []string {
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

// admit fills the free places. The last server of a service waits for the others, unless all may be
// out at once.
func (s *step) admit(c census) {
	p := &s.Decision.Progress
	if c.retest && len(c.due) > 0 {
		if c.out > 0 {
			return
		}
		next := max(slices.IndexFunc(c.due, canProve), 0)
		p.Canary, c.due = c.due[next].Name, c.due[next:next+1]
	}
	var last []string // services
	full := false
	for _, m := range c.due {
		if c.out >= s.Plan.Limit || c.out > 0 && s.onTrial() {
			return
		}
		if len(m.Serves) > 0 && !slices.Contains(c.broken, m.Name) && c.out+len(c.broken) >= s.Plan.Limit {
			full = true
			continue
		}
		alone := slices.DeleteFunc(slices.Clone(m.Serves), func(name string) bool {
			return s.Servers[name]-c.drained[name] > 1
		})
		if len(alone) > 0 && c.out > 0 && s.Plan.Limit < len(s.Members) {
			return
		}
		// Other members go first: their update may bring servers back.
		if guarded := s.guarded(alone, c); len(guarded) > 0 {
			last = extend(last, guarded...)
			continue
		}
		c.takeOut(m)
		p.Admit = append(p.Admit, m.Name)
		s.Confirm = append(s.Confirm, m.Name)
		if slices.Contains(s.Order.Excused, m.Name) {
			p.Back = union(p.Back, []string{m.Name})
		}
	}
	switch {
	case c.out > 0:
	case full:
		s.holdForBroken(c.broken, c.updated)
	case len(last) > 0 && len(c.failed) > 0 && s.Plan.Kind() == kind.Repair:
		s.holdForBroken(c.failed, c.updated)
	case len(last) > 0:
		s.holdForCapacity(last)
	}
}
