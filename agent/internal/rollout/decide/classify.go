package decide

import (
	"math"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/rollout/kind"
)

// This file answers one question for each kind of rollout: is a host worse than before? Package gate
// compares its checks. Its containers are compared with those before its drain, and its requests with
// those of the unchanged hosts.

// class is how a host, or only its requests, compare with the time before the change.
type class int

const (
	fine    class = iota
	better        // it was critical, or many requests failed, and neither is so now
	asBad         // it had a fault before, and may still have it
	inDoubt       // its errors are above the limit, but too few for a verdict
	stillCritical
	worse
)

// classify combines the report of a member with the class of its requests.
func classify(r Report, requests class) class {
	switch {
	case r.failed() || requests == worse:
		return worse
	case r.Phase != api.PhaseUpdated && r.Phase != api.PhaseUndraining:
		return fine
	case r.Unhealthy:
		return stillCritical
	case (r.Down || requests == better) && !r.Retired && !r.Withheld:
		return better
	case r.Parts != nil:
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

// CompareParts returns the first difference that fails the member, and the first that it had before.
func (r Report) CompareParts(now *api.Observation) (failure, asBefore *api.Difference) {
	for _, d := range failures(now) {
		if r.Parts == nil || !crashes(d) || !slices.Contains(r.Parts.Down, d.Part) {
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
	return len(list) > 0 && anyPartRuns(now) && !slices.ContainsFunc(list, func(d api.Difference) bool { return !crashes(d) })
}

// AcceptsCrashes reports whether -force lets a member pass that MayLackDependency. A deploy has that
// option for other reasons, too. So each such container must have been down with the stable release on
// some member.
func (r Rollout) AcceptsCrashes(now *api.Observation) bool {
	if !r.Plan.Options.Force {
		return false
	}
	var down []string
	for name := range r.Reports {
		if parts := r.Report(name).Parts; parts != nil {
			down = extend(down, parts.Down...)
		}
	}
	return r.Plan.Kind() == kind.Undo || !slices.ContainsFunc(failures(now), func(d api.Difference) bool { return !slices.Contains(down, d.Part) })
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
		return p.State != "exited" && !slices.ContainsFunc(failures(o), func(d api.Difference) bool { return d.Part == p.Name })
	})
}

// The simulation in errors_test.go has chosen these numbers.
const (
	// minRequests is how many responses show that a share is within the limit.
	minRequests = 20
	// minErrors is how many errors a fresh window needs for a failure.
	minErrors = 5
	// manyErrors fail a wave at once if they are most of its requests.
	manyErrors = 10
	// lastingErrors is how many errors both windows need together: one burst can fall into both.
	lastingErrors = 12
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

// exceeds uses the absolute limit if there is no baseline.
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
	return before > degradedShare && w.baseline.Errors >= minErrors && w.own.share() <= limit && float64(w.own.Total)*before >= several
}

// beyondChance is the z-test for two proportions.
func (w window) beyondChance(limit float64) bool {
	if !w.hasBaseline() || w.baseline.share() <= limit {
		return true
	}
	both := w.own.plus(w.baseline).share()
	deviation := math.Sqrt(both * (1 - both) * (1/float64(w.own.Total) + 1/float64(w.baseline.Total)))
	return w.own.share()-w.baseline.share() >= minDeviations*deviation
}

// evidence has the requests of one updated member, or of all together.
type evidence struct {
	whole window // since the start of the wave
	fresh window // since the first doubt; zero before that
	// watched means that fresh has lasted for a watch, and timedOut that the wave waits no longer.
	watched, timedOut bool
}

// classify compares the requests with the baseline, and with the share that may fail.
func (e evidence) classify(limit float64) class {
	own := e.whole.own
	if !e.whole.exceeds(limit) {
		switch {
		case e.whole.improves(limit):
			return better
		case own.share() > limit:
			return asBad
		}
		return fine
	}
	sudden := own.Errors >= manyErrors && own.mostlyFail()
	lasting := own.Errors >= lastingErrors && e.fresh.own.Errors >= minErrors && e.fresh.exceeds(limit)
	switch {
	case (sudden || lasting) && e.whole.beyondChance(limit):
		return worse
	case e.timedOut && own.Errors >= several && own.Errors == own.Total:
		return worse
	case e.watched && e.fresh.own.Total >= minRequests && !e.fresh.exceeds(limit):
		return fine
	}
	return inDoubt
}
