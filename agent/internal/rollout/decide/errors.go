package decide

import (
	"cmp"
	"fmt"

	"github.com/gossip/gossip/agent/api"
)

const (
	// minRequests is how many responses a share of errors needs.
	minRequests = 20
	// minErrors is how many errors a verdict needs. Among the few requests of one watch, two stray
	// ones are above 5% (TestUsualErrorsUndoNoRelease).
	minErrors = 5
	// earlyErrors is how many errors end a wave before its watch has. With fewer, one of the many
	// looks at a good release would find too many by chance. So many need no minRequests.
	earlyErrors = 10
	// deployErrors is the error limit of a deploy that has none in its options.
	deployErrors = "5%"
)

// ErrorLimit returns the max-errors that applies, or "". An undo must not fail for the errors of an outage.
func (p *Plan) ErrorLimit() string {
	switch {
	case p.Kind().Undoes():
		return ""
	case p.Options.MaxErrors == "" && p.Kind().Deploys():
		return deployErrors
	}
	return p.Options.MaxErrors
}

func (p *Plan) errorShare() (share float64, limited bool) {
	share, _ = api.RolloutOptions{MaxErrors: p.ErrorLimit()}.ErrorShare() // checked at the start
	return share, p.ErrorLimit() != ""
}

// RequiresCounts reports whether the rollout must not go on if the error limit cannot judge it.
func (p *Plan) RequiresCounts() bool { return p.Kind().Deploys() && p.Options.MaxErrors != "" }

// Responses are counted by a load balancer.
type Responses api.RequestCount

// Counter identifies cumulative Responses.
type Counter struct{ Balancer, Member string }

// errorCount has the responses since the start of the wave, for the option max-errors.
type errorCount struct {
	wave, attempt int
	last          map[Counter]Responses
	phases        map[string]api.RolloutPhase // at the time of last
	problem       string

	updated map[string]Responses
	// others are of the members without the candidate. The last wave may leave none, so earlier has
	// those of the waves before.
	others, earlier Responses

	stalls map[string]stall // of the updated members; see hangs.go
}

// begin starts again with each wave, so that a late break is not diluted. Members with too few
// responses keep theirs.
func (e *errorCount) begin(wave, attempt int) {
	if e.wave == wave && e.attempt == attempt {
		return
	}
	if e.attempt != attempt {
		clear(e.stalls)
	}
	e.wave, e.attempt = wave, attempt
	for name, r := range e.updated {
		if r.Total >= minRequests {
			delete(e.updated, name)
		}
	}
	if e.others.Total >= minRequests {
		e.others, e.earlier = Responses{}, e.others
	}
}

// Count adds the responses since the last call, of members whose phase has not changed in between.
// problem is why counters are missing.
func (d *Driver) Count(r Rollout, counters map[Counter]Responses, problem string) {
	e, phases := &d.errors, map[string]api.RolloutPhase{}
	if e.updated == nil {
		e.updated = map[string]Responses{}
	}
	for id, now := range counters {
		phase := r.Phase(id.Member)
		phases[id.Member] = phase
		last, known := e.last[id]
		if !known || phase != e.phases[id.Member] {
			continue
		}
		if now.Total < last.Total || now.Errors < last.Errors { // the load balancer has reloaded
			last = Responses{}
		}
		add := func(sum Responses) Responses {
			return Responses{sum.Total + now.Total - last.Total, sum.Errors + now.Errors - last.Errors}
		}
		if phase == api.PhaseUpdated {
			e.updated[id.Member] = add(e.updated[id.Member])
		} else if phase == api.PhaseWaiting {
			e.others = add(e.others)
		}
	}
	e.last, e.phases, e.problem = counters, phases, problem
}

// pooled returns the responses of all updated members.
func (e *errorCount) pooled() (sum Responses) {
	for _, r := range e.updated {
		sum = Responses{sum.Total + r.Total, sum.Errors + r.Errors}
	}
	return sum
}

// failErrors fails the rollout if an updated member hangs, or has too large a share of errors, and at
// least a number of them. With little traffic, only all updated members together have enough requests.
func (s *step) failErrors(least uint64) bool {
	share, limited := s.Plan.errorShare()
	if !limited {
		return false
	}
	e := &s.timers.errors
	others := api.RequestCount(e.others)
	if others.Total < minRequests {
		others = api.RequestCount(e.earlier)
	}
	fails := func(r Responses, blamed, subject string) bool {
		if r.Total < minRequests && r.Errors < earlyErrors || !api.RequestCount(r).Exceeds(share, least, others) {
			return false
		}
		s.Decision.Progress.Blamed = blamed
		s.fail(plain(fmt.Sprintf("%s failed: %d of %d requests got 5xx or no answer, which is more than %s; the others had %.1f%%",
			subject, r.Errors, r.Total, s.Plan.ErrorLimit(), 100*others.Share())))
		return true
	}
	worst := ""
	for _, m := range s.Members {
		r := e.updated[m.Name]
		if fails(r, m.Name, m.Name) {
			return true
		}
		if r.Errors > e.updated[worst].Errors {
			worst = m.Name
		}
	}
	return fails(e.pooled(), worst, "the updated members") || s.failHangs()
}

// unjudged returns why the error limit cannot judge the present wave, or "".
func (s *step) unjudged() string {
	switch e := &s.timers.errors; {
	case s.Plan.ErrorLimit() == "" || e.pooled().Total >= minRequests:
		return ""
	case e.problem != "":
		return e.problem
	}
	return fmt.Sprintf("the updated members had fewer than %d requests", minRequests)
}

// errorWarnings records that a wave was not judged, and says so unless the plan has said that none will be.
func (s *step) errorWarnings() []string {
	why := cmp.Or(s.unjudgedStall(), s.unjudged())
	s.Decision.Progress.Untested = s.Decision.Progress.Untested || why != ""
	if why == "" || s.Plan.Uncounted && s.timers.errors.problem != "" {
		return nil
	}
	if s.Plan.Kind().Deploys() { // its user may not know the option
		return []string{fmt.Sprintf("the error rate of wave %d was not tested: %s", s.Decision.Progress.Wave, why)}
	}
	return []string{fmt.Sprintf("max-errors could not judge wave %d: %s", s.Decision.Progress.Wave, why)}
}

// holdForRequests reports whether a member may hang, or a deploy lacks the requests for the error limit
// that its user has given.
func (s *step) holdForRequests() bool {
	if s.holdForAnswers() {
		return true
	}
	why := s.unjudged()
	if why == "" || !s.Plan.RequiresCounts() || s.overrides(holdRequests) {
		return false
	}
	reason := fmt.Sprintf("max-errors cannot judge wave %d: %s", s.Decision.Progress.Wave, why)
	if s.passed(s.timers.watching, s.Plan.Timeout()) {
		s.halt(reason+"; a resume continues without enough requests", holdRequests)
	} else {
		s.wait(holdRequests, "waiting, because "+reason)
	}
	return true
}
