package decide

import (
	"math"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
)

// This file answers one question for each kind of rollout: is a host worse than before? Package gate
// compares its checks. Its containers are compared with those before its drain, and its requests with
// those of the unchanged hosts. For a deploy or restart, shared.go then reviews the requests.

// class is how a host, or only its requests, compare with the time before the change.
type class int

const (
	fine         class = iota
	better             // it was critical, or many requests failed, and neither is so now
	asBad              // it had a fault before, and may still have it
	inconclusive       // its errors are above the limit, but too few for a verdict
	stillCritical
	worse
)

// classify combines the report of a member with the class of its requests.
func classify(r Report, requests class) class {
	switch {
	case r.failed() || requests == worse:
		return worse
	case r.Phase != api.PhaseUpdated && r.Phase != api.PhaseUndraining: // it has no result to compare
		return fine
	case r.Unhealthy:
		return stillCritical
	case (r.Down || requests == better) && !r.Retired && !r.Withheld:
		// It was critical or failed many requests, and no operator keeps it out of traffic.
		return better
	case r.Parts != nil: // some containers were down before
		return asBad
	}
	return fine
}

// Parts is the state of the containers of a member, or of its unit, before its drain.
type Parts struct {
	Down []string `json:"down"` // by api.Part.Name
}

// NoteParts returns nil unless a part is known not to run. before may be nil.
func NoteParts(before *api.Observation) *Parts {
	var down []string
	for _, d := range failures(before) {
		if crashes(d) || d.Code == api.DifferenceMissing {
			down = append(down, d.Part)
		}
	}
	if down == nil {
		return nil
	}
	return &Parts{down}
}

// CompareParts compares the containers of a member with those before its change. It returns the
// first difference that fails the member, or else the first crash of a container that was down
// before.
func (r Report) CompareParts(now *api.Observation) (failure, asBefore *api.Difference) {
	for _, d := range failures(now) {
		wasDown := r.Parts != nil && slices.Contains(r.Parts.Down, d.Part)
		if !wasDown || !crashes(d) {
			return &d, nil
		}
		if asBefore == nil {
			asBefore = &d
		}
	}

	if asBefore != nil && r.Down && !anyPartRuns(now) { // it stays critical, so its checks need no time
		return asBefore, nil
	}
	return nil, asBefore
}

// MayLackDependency reports whether some containers only crash, while others run. The cause need not be
// the release: a worker can outlive its queue, but not start without it.
func MayLackDependency(now *api.Observation) bool {
	list := failures(now)
	onlyCrashes := !slices.ContainsFunc(list, func(d api.Difference) bool { return !crashes(d) })
	return len(list) > 0 && anyPartRuns(now) && onlyCrashes
}

// AcceptsCrashes reports whether -force lets a member pass for which MayLackDependency is true. In
// an undo, it always does. A deploy has that option for other reasons, too. So there, each crashing
// container must have been down with the stable release on some member.
func (r Rollout) AcceptsCrashes(now *api.Observation) bool {
	if !r.Plan.Options.Force {
		return false
	}
	if r.Plan.Kind() == kind.Undo {
		return true
	}

	var down []string
	for name := range r.Reports {
		if parts := r.Report(name).Parts; parts != nil {
			down = extend(down, parts.Down...)
		}
	}

	ranEverywhere := func(d api.Difference) bool { return !slices.Contains(down, d.Part) }
	return !slices.ContainsFunc(failures(now), ranEverywhere)
}

func crashes(d api.Difference) bool {
	return d.Code == api.DifferenceCrashing || d.Code == api.DifferenceStopped
}

func failures(o *api.Observation) []api.Difference {
	if o == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(o.Differences), func(d api.Difference) bool { return !d.Code.Fails() })
}

func anyPartRuns(o *api.Observation) bool {
	return slices.ContainsFunc(o.Parts, func(p api.Part) bool {
		return p.State != "exited" &&
			!slices.ContainsFunc(failures(o), func(d api.Difference) bool { return d.Part == p.Name })
	})
}

// The simulation in errors_test.go has chosen these numbers.
const (
	// minRequests is how many responses show that a share is within the limit.
	minRequests = 20
	// minErrors is how many errors a fresh window needs for a failure.
	minErrors = 5
	// minComparedRequests is how many requests it takes to tell that members differ from each other.
	minComparedRequests = minErrors
	// manyErrors fail a wave at once if they are most of its requests.
	manyErrors = 10
	// sustainedErrors is how many errors both windows need together: one burst can fall into both.
	sustainedErrors = 12
	// several is the least number of requests from which anything is concluded.
	several = 3
	// minDeviations is by how many standard deviations a share must exceed a baseline that is itself
	// above the limit. Among 50 hosts, one has twice the share of the others by chance.
	minDeviations = 5
)

// degradedShare is the share of failed requests above which 'gossip status' warns.
const degradedShare = 0.1

// window has the responses of updated members during some time, and those to compare them with.
type window struct{ own, baseline Responses }

func (w window) hasBaseline() bool { return w.baseline.Total >= several }

// exceeds reports whether too many requests fail, compared with the limit and the baseline. Without
// a baseline, only the limit counts.
func (w window) exceeds(limit float64) bool {
	if !w.hasBaseline() {
		return w.own.share() > limit
	}
	return api.RequestCount(w.own).Exceeds(limit, 1, api.RequestCount(w.baseline))
}

// improves reports whether the candidate ends an outage. If that has hit under half of the requests,
// the member must be within the limit, with so many requests that several would have failed.
func (w window) improves(limit float64) bool {
	before := w.baseline.share()
	switch {
	case w.own.Total == 0 || 2*w.own.share() > before:
		return false
	case w.baseline.mostlyFail():
		return true
	}

	wasDegraded := before > degradedShare && w.baseline.Errors >= minErrors
	expectedErrors := float64(w.own.Total) * before
	return wasDegraded && w.own.share() <= limit && expectedErrors >= several
}

// beyondChance reports whether the share of errors is significantly above the baseline, by the
// z-test. Only a baseline that is itself above the limit needs the test.
func (w window) beyondChance(limit float64) bool {
	if !w.hasBaseline() || w.baseline.share() <= limit {
		return true
	}
	return w.differsBy(minDeviations)
}

// differsBy is the z-test for two proportions. It reports whether the share of errors is some
// standard deviations above the baseline. Both need responses.
func (w window) differsBy(deviations float64) bool {
	both := w.own.plus(w.baseline).share()
	deviation := math.Sqrt(both * (1 - both) * (1/float64(w.own.Total) + 1/float64(w.baseline.Total)))
	excess := w.own.share() - w.baseline.share()
	return excess > 0 && excess >= deviations*deviation
}

// evidence has the requests of one updated member, or of all together. A few errors allow no
// verdict, because a scanner causes as many. So they start a second count, in a fresh window.
type evidence struct {
	whole window // since the start of the wave
	fresh window // since the start of the second count; zero before that
	// watched means that fresh has lasted for a watch, and timedOut that the wave waits no longer.
	watched, timedOut bool
}

// classify judges the requests of updated members against the baseline, the requests with the
// stable value. limit is the share of requests that may fail. e.whole covers the whole wave, and
// e.fresh only the second count, which begins after inconclusive errors.
func (e evidence) classify(limit float64) class {
	own := e.whole.own
	if !e.whole.exceeds(limit) {
		switch {
		case e.whole.improves(limit):
			return better
		case own.share() > limit: // but the baseline is about as bad
			return asBad
		}
		return fine
	}

	// Too many requests have failed. That is a verdict only with enough errors.
	outage := own.Errors >= manyErrors && own.mostlyFail()
	confirmedByRecount := own.Errors >= sustainedErrors && e.fresh.own.Errors >= minErrors && e.fresh.exceeds(limit)
	switch {
	case (outage || confirmedByRecount) && e.whole.beyondChance(limit):
		return worse
	case e.timedOut && own.Errors >= several && own.Errors == own.Total:
		// Only a few requests came in all that time, and each has failed.
		return worse
	case e.watched && e.fresh.own.Total >= minRequests && !e.fresh.exceeds(limit):
		// The errors have not continued in the second count.
		return fine
	}
	return inconclusive
}
