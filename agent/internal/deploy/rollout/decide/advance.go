package decide

import (
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// This file watches each wave before the next one begins. driver_test.go tests the ten seconds.

// memberGroups groups the members by how far they are in the rollout, for one decision.
type memberGroups struct {
	due       []Member // not yet admitted, and in this wave or an earlier one
	remaining []Member // not yet admitted, in any wave
	updated   []string
	silent    []string       // changing or updated, but not up
	left      []string       // have left, or were stopped, after their handlers began
	out       int            // the number of members that are changing, and count against the limit
	drained   map[string]int // by service: members that are out, but still listed as serving
	proven    bool           // the candidate has passed the checks of a member
	retest    bool           // the next member goes alone as a canary, because others have left

	// Only a rollout that restores a release continues with failed members.
	failed []string
	broken []string // served before their failure, and count against the limit
	again  []Member // have failed in an earlier attempt, and follow all others
}

// groupMembers sorts the members by how far they are in the rollout; memberGroups describes the
// groups. A member is "out" while it is changing, and then counts against the limit.
func (s *step) groupMembers() memberGroups {
	c := memberGroups{drained: map[string]int{}}
	for _, m := range s.Members {
		r := s.Report(m.Name)
		// A member may still be drained by the rollout before, which a write of the key has ended.
		// So look at its latest report, whichever rollout that belongs to.
		changing := m.Up && s.Reports[m.Name].Changing()
		out := s.out(m) || changing
		if out {
			c.takeOut(m)
		}

		gotCandidate := r.Touched && r.Busy()
		retired := m.Up && r.Retired // an operator has taken it out of traffic, and stopped it
		switch {
		case gotCandidate && (s.gone(m) || retired):
			c.left = append(c.left, m.Name)
		case s.excused(m):
			// The rollout goes on without this member, but its result still counts.
			c.proven = c.proven || s.proves(r)
		case !m.Up && (out || r.Phase == api.PhaseUpdated):
			c.silent = append(c.silent, m.Name)
		case out || !m.Up:
			// The member is counted in c.out above, or cannot be admitted while it is down.
		case r.failed() && s.Plan.Kind().Restores():
			// An undo or repair goes on past a failed member.
			s.addFailed(&c, m)
		case r.Phase == api.PhaseUpdated:
			c.updated = append(c.updated, m.Name)
			c.proven = c.proven || s.proves(r)
		default:
			c.remaining = append(c.remaining, m)
			if m.Wave <= s.Decision.Progress.Wave {
				c.due = append(c.due, m)
			}
		}
	}

	// Members that have failed get another try after all others.
	if len(c.remaining) == 0 {
		c.due = c.again
		c.remaining = c.again
	}

	// If a member has left after it got the candidate, the next member tests the candidate alone.
	newlyLeft := slices.ContainsFunc(c.left, func(name string) bool {
		return !slices.Contains(s.Decision.Progress.Retested, name)
	})
	c.retest = len(c.remaining) > 0 && newlyLeft
	return c
}

// takeOut counts a member as out of traffic.
func (c *memberGroups) takeOut(m Member) {
	c.out++
	for _, name := range m.Serves {
		c.drained[name]++
	}
}

// proves reports whether a report shows that the candidate works. A member without a handler or
// template for the key shows nothing, unless no member has one.
func (s *step) proves(r Report) bool {
	usesCandidate := !r.Idle || !s.Plan.Handled
	return r.Phase == api.PhaseUpdated && !r.Unhealthy && usesCandidate
}

// canProve reports whether a member that passes would show that the candidate is good.
func canProve(m Member) bool { return !m.Critical && !m.Idle }

// advance takes the next step of a running rollout: it admits the members that are due, or watches
// the updated ones when the wave is complete. It reports whether a wave is under watch.
func (s *step) advance() (watching bool) {
	p := &s.Decision.Progress
	c := s.groupMembers()
	if !c.retest {
		p.Canary = ""
	}

	if len(c.silent) > 0 {
		p.Wait(codeNoAnswer, "waiting for "+phrase.Some(c.silent)+": no answer")
		return false
	}
	if s.Blocked != "" {
		p.Wait(codeOtherRollout, s.Blocked)
		p.WaitsFor = s.BlockedBy
		return false
	}
	// The first of these rules that applies records a failure, a pause or a wait.
	if s.failRestore(c) || s.holdForLeaves(c.left) || s.holdForBystanders() {
		return false
	}

	lastWave := s.Plan.lastWave(s.Members)
	canaryUpdated := slices.Contains(c.updated, p.Canary)
	firstRestored := s.onTrial() && c.proven && len(c.updated) > 0 // an undo or repair has its first good member
	trafficMovedAway := len(s.Cluster.Away) > 0 && !s.Plan.Away    // since the start
	switch {
	case c.out == 0 && (canaryUpdated || firstRestored):
		// A canary, or the first good member of an undo or repair, is watched before the rest of its
		// wave is admitted.
	case len(c.due) > 0 || c.out > 0:
		// The wave is not complete.
		if !s.holdForSharedFailure() {
			s.admit(c)
		}
		return false
	case len(c.updated) == 0 && p.Wave >= lastWave:
		p.pause(codeNoMembers, plain("no selected member is up, so none has tested the candidate"))
		return false
	case !c.proven && p.Wave >= lastWave:
		// All waves are done, but no member has shown by its checks that the candidate works.
		s.fail(plain(s.whyUnproven(c.updated)))
		return false
	case len(c.updated) > 0 && trafficMovedAway && !s.elapsed(s.timers.away, s.Plan.Timeout()):
		p.Wait(codeTrafficAway, "waiting for the traffic to return from another site, so that requests test the candidate")
		return false
	}

	s.watchWave(c, lastWave)
	return true
}

// watchWave starts or continues the watch, in which the updated members must stay healthy before
// the rollout goes on. It ends the watch when its time has passed, and the requests allow it.
func (s *step) watchWave(c memberGroups, lastWave int) {
	p := &s.Decision.Progress
	timers := s.timers
	if timers.watching.IsZero() || timers.wave != p.Wave {
		timers.watching = s.Now
		timers.wave = p.Wave
		timers.lateSmokeSince = time.Time{}
	}

	// Without an updated member, there is nothing to watch.
	if len(c.updated) == 0 {
		if len(c.remaining) == 0 {
			// No member is left to admit. In the last wave, the next decision pauses the rollout.
			p.Wave = lastWave
			return
		}
		// The next member that is up takes the place of the first wave.
		c.due = c.remaining[:1]
		s.admit(c)
		return
	}

	// An operator skips a watch by naming its end time. An undo that ends an outage skips it, too.
	ends := timers.watching.Add(s.Plan.Watch()).UTC()
	skipped := s.Order.Skips.Equal(ends) || s.endsOutage()
	if !skipped && !s.elapsed(timers.watching, s.Plan.Watch()) {
		p.Wait(codeWatch, fmt.Sprintf("watching wave %d for %v", p.Wave, s.Plan.Watch()))
		p.WatchEnds = ends
		return
	}

	// The first of these rules that applies prolongs the watch, or stops the rollout.
	if s.holdForLateCounts() || s.holdForLastRequests(c.updated) {
		return
	}
	if s.holdForErrors() || s.holdForSharedFailure() || s.holdForRequests() {
		return
	}
	s.endWatch(c)
}

// endsOutage reports whether an undo ends an outage: only members that it has repaired serve. A
// watch would keep the others down, and leave all requests to these.
func (s *step) endsOutage() bool {
	if !s.Plan.Kind().Undoes() {
		return false
	}

	servedWithoutUndo := func(m Member) bool {
		if r := s.Report(m.Name); r.Touched {
			return !r.Down
		}
		return len(m.Serves) > 0
	}
	return !slices.ContainsFunc(s.Members, servedWithoutUndo)
}

// whyUnproven returns why no updated member has shown that the candidate works. It modifies
// updated.
func (s *step) whyUnproven(updated []string) string {
	updated = slices.DeleteFunc(updated, func(name string) bool { return !s.Report(name).Unhealthy })
	if len(updated) == 0 {
		return "the candidate has passed on no member that has a handler or template for the key"
	}
	return "the candidate has passed on no member: " + phrase.Some(updated) + " stayed critical"
}

// endWatch takes the step that follows a successful watch. Usually that is the pause for an
// approval, the next wave or the promotion. But if no member has yet proven the candidate, that is,
// shown by its checks that the candidate works, a member that can do so goes first.
func (s *step) endWatch(c memberGroups) {
	p := &s.Decision.Progress

	// The step takes effect only if the updated members confirm that they are still healthy.
	s.Confirm = s.healthyFirst(c.updated)
	s.Watch = s.timers.watching.UnixNano()
	warnings := slices.Concat(s.Cluster.Away, s.bystanderWarnings(), s.errorWarnings())
	p.Warnings = extend(p.Warnings, warnings...)

	// Members had left after they got the candidate, so a canary was updated alone. It has stayed
	// healthy, so those departures are settled, and the wave goes on.
	if slices.Contains(c.updated, p.Canary) {
		p.Canary = ""
		p.Retested = extend(p.Retested, c.left...)
		return
	}

	// The first member of an undo or repair has passed, so the rest of its wave may follow. This
	// begins a new attempt for the members that have failed, so the groups change.
	if s.onTrial() && c.proven {
		p.Proven = true
		p.Attempt = s.attempt()
		c = s.groupMembers()
		if len(c.due) > 0 {
			s.admit(c)
			return
		}
	}

	// While the candidate has passed nowhere, admit only enough of the next wave to test it.
	c.due = untilProven(c.remaining, p.Wave+1)
	if !c.proven && c.due != nil {
		s.admit(c)
		return
	}

	if s.holdForApproval() {
		return
	}
	switch {
	case s.needsSecondCanary(c):
		// The only updated member had containers down before, so it could not test all of them.
		s.admit(c)
	case p.Wave < s.Plan.lastWave(s.Members):
		p.Wave++
		s.admit(s.groupMembers())
	case s.holdForLateSmoke(c.updated):
		// All members of an undo serve, but the pages of some do not work yet.
	default:
		s.Promote = true
	}
}

// needsSecondCanary reports whether c.due goes ahead of its wave. Containers that were down before
// cannot show that the candidate breaks them. If they are down on two members, they likely are on all.
func (s *step) needsSecondCanary(c memberGroups) bool {
	if len(c.updated) != 1 || s.Report(c.updated[0]).Parts == nil || c.due == nil {
		return false
	}
	inNextWave := 0
	for _, m := range c.remaining {
		inNextWave += count(m.Wave <= s.Decision.Progress.Wave+1)
	}
	return inNextWave > len(c.due)
}
