package decide

import (
	"cmp"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// This file has the rules for the undo of a deploy, and for a repair. Both restore a release that has
// worked, so a failure is more likely that of one host, and must not keep the release from the others.

// maxTrials is how many members may fail before any has passed.
const maxTrials = 2

func (r Report) failed() bool { return r.Error != "" && r.Hold == "" }

// onTrial reports whether members go one at a time, because none has passed its watch.
func (s *step) onTrial() bool { return s.Plan.Kind().Restores() && !s.Decision.Progress.Proven }

// attempt returns Progress.Attempt. The end of the trial counts as a resume: a member that has failed
// and returned would otherwise get the candidate at the promotion, without a drain.
func (s *step) attempt() int { return s.Order.Attempt + count(s.Decision.Progress.Proven) }

// addFailed adds a member to the failed ones. After the trial, the member may also get another try,
// and counts against the limit if its failure has taken it out of traffic.
func (s *step) addFailed(c *memberGroups, m Member) {
	r := s.Report(m.Name)
	c.failed = append(c.failed, m.Name)
	if s.onTrial() {
		return
	}

	if !s.reported(r) {
		c.again = append(c.again, m)
	}

	servedBefore := r.Touched && !r.Down && !r.Withheld
	downNow := r.Broken || len(m.Serves) == 0
	if servedBefore && downNow && !s.overrides(holdBroken+m.Name) {
		c.broken = append(c.broken, m.Name)
	}
}

// failRestore fails an undo or repair that has passed nowhere, if no member is left or too many
// have failed. It reports whether it has done so.
func (s *step) failRestore(c memberGroups) bool {
	exhausted := len(c.failed) > 0 && len(c.remaining) == 0 && c.out == 0 && !c.proven
	trialFailed := s.onTrial() && len(c.failed) >= maxTrials
	if !exhausted && !trialFailed {
		return false
	}

	cause := plain(c.failed[0] + " failed: ").then(s.Report(c.failed[0]).failure())
	if len(c.failed) > 1 {
		cause = cause.then(plain("; it has also failed on " + phrase.Some(c.failed[1:])))
	}
	s.fail(cause)
	return true
}

// holdForBroken stops when broken members leave no other to spare. They first have time to serve again,
// because the view may still show their drains. A repair ends without the remaining members, which
// already have its value: a pause would keep the next deploy waiting.
func (s *step) holdForBroken(broken, updated []string) {
	reason := "it has failed on " + phrase.Some(broken) + ", and no further member may be out of traffic"
	s.timers.shortageSince = cmp.Or(s.shortageSince, s.Now)
	switch {
	case !s.elapsed(s.timers.shortageSince, s.Plan.Patience()):
		s.wait(codeBroken, "waiting for "+phrase.Some(broken)+" to serve again")
	case s.Plan.Kind() != kind.Repair:
		s.halt(reason+"; a resume continues with the others", prefixed(holdBroken, broken)...)
	case len(updated) == 0:
		s.fail(plain(reason))
	default:
		s.Confirm = updated
		s.Promote = true
		s.Decision.Progress.Warnings = extend(s.Decision.Progress.Warnings, "the repair has ended early: "+reason)
	}
}

// keepsCandidate reports whether the member has the candidate after its own failure.
func (m *member) keepsCandidate() bool {
	switch {
	case m.abandoned():
		return false
	case m.Hold == HoldMigration: // its rollback would stop the migration
		return true
	case m.plan.Kind().Restores():
		return m.progress.Proven || m.plan.Kind() == kind.Repair
	}
	return m.plan.pauses()
}

// addFailures gives a promoted rollout the reason why it is no full success.
func addFailures(s *api.Rollout) {
	var names []string
	for _, m := range s.Members {
		if m.Phase == api.PhaseFailed {
			names = append(names, m.Name)
		}
	}
	slices.Sort(names)
	if len(names) > 0 {
		s.Reason = "it has failed on " + phrase.Some(names)
		s.Code = codeFailed
	}
}
