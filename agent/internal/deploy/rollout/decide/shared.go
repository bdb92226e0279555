package decide

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// This file has the rule for failures that members share, as through a database. A comparison with
// the unchanged members cannot judge these: they fail too, or none is left. The cause may be the
// candidate or the database, and only time tells them apart. So a deploy excuses one short outage
// in each wave, and admits no member meanwhile. Errors that outlast it fail the deploy.
//
// The comparison with unchanged members still applies, because it fails a broken member sooner. An
// undo has only that comparison.

// The simulation in errors_test.go has chosen these numbers.
const (
	// excusedOutage covers a restart or failover of a database during a deploy (the row "away for 5 s").
	// It does not follow the option watch, because a long watch must not prolong an outage.
	excusedOutage = api.DefaultRolloutWatch
	// By so many standard deviations, requests must be worse than before the deploy to delay it, and
	// to fail it.
	delayDeviations = 2
	failDeviations  = 3.5
)

const codeSharedFailure = "shared-failure"

// course is how the errors of some updated members have developed. Their worst stretch of the length
// excusedOutage is called the outage, if it is far worse than the time before the deploy.
type course struct {
	all, rest Responses // with and without the worst stretch

	failsNow  bool // the latest stretch is far worse than before
	outlasts  bool // so is the rest
	unsettled bool // there was an outage, and too few good responses have followed
	noSuccess bool // there was a clear outage, and no request has succeeded since
	ended     bool // there was an outage, and the requests since are clearly better
}

func (s *step) courseOf(seconds series, before Responses, limit float64) course {
	declined := func(r Responses, deviations float64) bool {
		return s.Plan.Start.declined(window{r, before}, limit, deviations)
	}
	earlier, worst, later := seconds.splitAtWorst(excusedOutage)
	c := course{all: seconds.total(), rest: earlier.plus(later)}
	c.failsNow = declined(seconds.since(s.Now.Add(-excusedOutage)), delayDeviations)

	// A scanner or a cold start causes a few errors, which on a quiet site take long.
	if c.all.Errors >= sustainedErrors {
		c.outlasts = c.rest.degraded() && declined(c.rest, failDeviations)
		c.noSuccess = later.Errors == later.Total && declined(worst.plus(later), failDeviations)
	}

	if declined(worst, delayDeviations) {
		c.unsettled = later.Total < minRequests || declined(later, 0) || declined(c.rest, 0)
		c.ended = !c.unsettled && !c.continues(before, limit) && window{worst, later}.differsBy(failDeviations)
	}
	return c
}

// continues reports whether the errors are too many even without their worst stretch.
func (c course) continues(baseline Responses, limit float64) bool {
	return c.rest.Errors >= minErrors && window{c.rest, baseline}.exceeds(limit)
}

// reviewRequests corrects a finding about some updated members, which has compared them with the
// unchanged ones. It looks at when their errors came, and at the time before the deploy.
func (s *step) reviewRequests(f finding, members []string, timedOut bool) finding {
	if !s.Plan.Start.answered() || f.own.Errors < several {
		return f
	}

	limit, _ := s.errorShare()
	before := s.Plan.before(members)
	seconds := s.timers.errors.timeline.of(members)
	c := s.courseOf(seconds, before, limit)

	// While the deploy keeps a member out, the others may shed requests that they have no room for. A
	// rollback would take each member out once more, so these seconds show no lasting failure. They
	// still count for the other rules, or a bad release could reach all members.
	withAll := s.courseOf(seconds.withAllMembers(), before, limit)
	c.outlasts = withAll.outlasts
	c.unsettled = withAll.unsettled

	// Other members show that a failure is not shared only if they worked during most of it. Their sum
	// alone can mislead, because their number changes within a wave.
	same := seconds.duringErrors()
	othersAsBefore := same.baseline.Total >= minComparedRequests && same.baseline.share() <= before.share()+limit
	f.othersWork = othersAsBefore && 2*seconds.unsharedErrors() > c.all.Errors
	f.othersFail = same.baseline.degraded() && !f.othersWork
	f.blocks = c.failsNow && !f.othersWork

	switch {
	case f.class == worse && f.othersWork:
		// The failure is not shared, so nothing is excused.
	case c.outlasts, c.noSuccess && timedOut:
		f.class = worse
		f.window = window{c.all, before}
		f.fromBefore = true
	case c.ended && !f.othersWork && f.class != better:
		f.class = fine
	case f.class == worse && (c.continues(f.baseline, limit) || timedOut):
		// The errors are too few for an outage, but they do not end.
	case f.class == worse, c.unsettled:
		f.class = inconclusive
	}
	return f
}

// holdForSharedFailure reports whether the deploy waits, because requests fail right now, and the
// cause is open. The wait needs no limit: the errors either end, or outlast excusedOutage once the
// admitted members are back.
func (s *step) holdForSharedFailure() bool {
	if !slices.ContainsFunc(s.requests, func(f finding) bool { return f.blocks }) {
		return false
	}
	s.elapsed(s.Now, time.Second) // to wake up, also if the load balancers fall silent
	s.wait(codeSharedFailure, "waiting, because requests fail on the updated members, and no other member is seen to work")
	return true
}

// showsRepair reports whether a member with better requests than the stable release counts as
// repaired. After a healthy start, the deploy must have broken that release, as by renaming a
// column. The first member shows that by working while the unchanged ones fail. Their earlier
// errors may be those of a shared outage.
func (s *step) showsRepair(member string) bool {
	switch {
	case s.Plan.Start.wasSick(member):
		return false
	case !s.Plan.Start.healthy() || len(s.Decision.Progress.Improved) > 0:
		return true
	}

	limit, _ := s.errorShare()
	same := s.timers.errors.timeline.besideUnchanged(member)
	return same.own.share() <= degradedShare && same.improves(limit)
}
