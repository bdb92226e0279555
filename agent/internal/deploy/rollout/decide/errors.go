package decide

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
)

// This file has what a driver does about failed requests: it fails a wave, watches it longer, or warns.
// TestMaxErrors in hold_test.go tests the limit, and the warning about fewer than 20 requests.

// defaultErrors is the error limit of a rollout that has none in its options.
const defaultErrors = "5%"

// HasDefaultLimit reports whether a rollout has an error limit without the option. Requests are
// counted by service. The undo of a plain rollout has none, because any failure would roll it back.
func HasDefaultLimit(k kind.Kind, o api.RolloutOptions) bool {
	return k.Deploys() || k == kind.Plain && o.Service != ""
}

// ErrorLimit returns the max-errors that applies, or "".
func (p *Plan) ErrorLimit() string {
	if p.Options.MaxErrors == "" && HasDefaultLimit(p.Kind(), p.Options) && !p.AcceptsAllErrors {
		return defaultErrors
	}
	return p.Options.MaxErrors
}

// StatedOptions returns the options as the user has given them.
func (p *Plan) StatedOptions() api.RolloutOptions {
	o := p.Options
	if p.AcceptsAllErrors {
		o.MaxErrors = "100%"
	}
	return o
}

// ExpectsCounts reports whether it is worth a warning that no load balancer counts requests. Many plain
// rollouts change services that have no pages.
func (p *Plan) ExpectsCounts() bool {
	return p.ErrorLimit() != "" && !p.Kind().Undoes() && (p.Kind().Deploys() || p.Options.MaxErrors != "")
}

// RequiresCounts reports whether the rollout must not go on if the error limit cannot judge it.
func (p *Plan) RequiresCounts() bool { return p.Kind().Deploys() && p.Options.MaxErrors != "" }

// errorShare returns the share of requests that may fail. An operator can accept all errors of an undo.
func (s *step) errorShare() (share float64, limited bool) {
	share, _ = api.RolloutOptions{MaxErrors: s.Plan.ErrorLimit()}.ErrorShare() // checked at the start
	accepted := s.Plan.Kind() == kind.Undo && s.overrides(holdErrors)
	return share, s.Plan.ErrorLimit() != "" && !accepted
}

// cannotWorsen reports whether a member served no clients before its change, so that its requests
// never fail the rollout.
func (s *step) cannotWorsen(name string) bool {
	downBeforeUndo := s.Plan.Kind() == kind.Undo && s.Report(name).Down
	return s.Plan.isOutlier(name) || downBeforeUndo
}

// finding is the class of the requests of one updated member, or of all together.
type finding struct {
	class
	window
	subject  string    // for messages: the name of the member, or "the updated members"
	member   string    // the one with the most errors
	sameTime bool      // the baseline is that of the unchanged members in the same seconds
	latest   Responses // the last of the own responses; only for all members together, and with several errors

	// reviewRequests sets these.
	fromBefore bool // the baseline is from before the deploy
	othersFail bool // other members failed requests in the same seconds
	othersWork bool // other members worked during most of the errors
	blocks     bool // requests fail right now, and no other member is seen to work
}

// isPooled reports whether the finding is about all updated members together.
func (f finding) isPooled() bool { return f.subject != f.member }

// describeBaseline names other members only if they were counted meanwhile. The last wave has none
// left, and a service may have only one host.
func (f finding) describeBaseline() string {
	switch {
	case !f.hasBaseline():
		return "too few requests to the stable value were counted for a comparison"
	case f.sameTime && !f.fromBefore:
		return fmt.Sprintf("the others had %.1f%%", 100*f.baseline.share())
	}
	return fmt.Sprintf("the stable value had %.1f%% before", 100*f.baseline.share())
}

// describeComparison says what the requests of a member that has failed were compared with.
func (f finding) describeComparison() string {
	if !f.fromBefore {
		return f.describeBaseline()
	}

	text := fmt.Sprintf("before the deploy, it was %.1f%%", 100*f.baseline.share())
	if f.othersFail {
		text += "; other members fail too, so if the release is not the cause, repeat the command"
	}
	return text
}

// findings has each updated member, and then all together: with little traffic, only these have
// enough requests.
type findings []finding

func (list findings) first(c class) (finding, bool) {
	if at := slices.IndexFunc(list, func(f finding) bool { return f.class == c }); at >= 0 {
		return list[at], true
	}
	return finding{}, false
}

func (list findings) pooled() finding { return list[len(list)-1] }

// The arguments of classifyRequests.
const (
	beforeTimeout = false
	afterTimeout  = true
)

// classifyRequests compares the failed requests of each updated member, and then of all together,
// with those of the stable value. It returns nil without an error limit. timedOut means that the
// wave cannot wait for further requests.
func (s *step) classifyRequests(timedOut bool) (list findings) {
	limit, limited := s.errorShare()
	if !limited {
		return nil
	}

	counts := &s.timers.errors
	// Inconclusive errors start a second count. That count can show that the errors have stopped only
	// after it has run for the length of a watch, or for the timeout if that is shorter.
	watched := counts.recount != nil && s.elapsed(counts.recount.since, min(s.Plan.Watch(), s.Plan.Timeout()))

	othersCounted := counts.others.Total >= minBaseline

	var pool []string // the members that are also judged together
	worst := ""       // the member of the pool with the most errors
	for _, m := range s.Members {
		own := counts.updated[m.Name]
		if own.Total == 0 {
			continue
		}

		e := evidence{timedOut: timedOut, watched: watched}
		e.whole, e.fresh = counts.windows(s.Plan, m.Name)
		switch {
		case s.cannotWorsen(m.Name):
			// The member served no clients before its change, so its errors must not fail the rollout.
			// Compare it with a baseline in which all requests fail.
			e.whole.baseline = Responses{Total: minRequests, Errors: minRequests}
		case s.Plan.Start.failedAlone(m.Name):
			// The member may keep its fault with each release, so compare it with its own past.
			e.whole.baseline = s.Plan.Start.Degraded[m.Name]
			e.fresh.baseline = e.whole.baseline
		default:
			pool = append(pool, m.Name)
			if own.Errors > counts.updated[worst].Errors {
				worst = m.Name
			}
		}

		f := finding{class: e.classify(limit), window: e.whole, subject: m.Name, member: m.Name}
		f.sameTime = othersCounted && !s.Plan.Start.failedAlone(m.Name)
		if f.class == inconclusive && own.Errors < minErrors && !own.mostlyFail() {
			f.class = fine // among many members, some always have a stray error
		}
		if !s.cannotWorsen(m.Name) {
			f = s.reviewRequests(f, []string{m.Name}, timedOut)
		}
		list = append(list, f)
	}

	e := evidence{timedOut: timedOut, watched: watched}
	e.whole, e.fresh = counts.windows(s.Plan, pool...)
	pooled := finding{class: e.classify(limit), window: e.whole, subject: "the updated members", member: worst}
	pooled.sameTime = othersCounted
	if pooled.own.Errors >= several {
		pooled.latest = counts.timeline.of(pool).latest(minRequests)
	}
	return append(list, s.reviewRequests(pooled, pool, timedOut))
}

// noteRequests keeps what the next decisions need: the members whose requests the candidate has
// repaired, and the start of the fresh window if many errors need not wait for the end of the watch.
func (s *step) noteRequests(list findings) {
	p := &s.Decision.Progress
	_, rolloutFails := list.first(worse)
	for _, f := range list {
		// A repair has not lasted if the share of errors is over half of the former one. In a shared
		// failure, that is open until the verdict.
		relapsed := f.class != fine && f.own.Errors >= several && 2*f.own.share() > f.baseline.share()
		needsRecount := f.class == inconclusive && f.own.Errors >= manyErrors
		if needsRecount {
			s.timers.errors.beginRecount(s.Now)
		}

		switch {
		case f.isPooled():
			// Only single members count as improved.
		case f.blocks && rolloutFails, !f.blocks && relapsed && !needsRecount:
			p.Improved = slices.DeleteFunc(slices.Clone(p.Improved), func(name string) bool { return name == f.member })
		case f.class == better && s.showsRepair(f.member):
			p.Improved = extend(p.Improved, f.member)
		}
	}
}

// failErrors fails the rollout if the requests of updated members are worse, or if one of them hangs.
// Without a baseline, the errors of an undo may be those of the outage, so they only warn.
func (s *step) failErrors(list findings) bool {
	f, found := list.first(worse)
	onlyWarns := s.Plan.Kind() == kind.Undo && !f.hasBaseline()
	if !found || onlyWarns {
		return s.failHangs()
	}

	cause := fmt.Sprintf("%s failed: %s, which is more than %s; %s",
		f.subject, f.describeOwn(), s.Plan.ErrorLimit(), f.describeComparison())
	allFail := list.pooled().own.Errors == list.pooled().own.Total
	mayBeExpected := f.othersFail || allFail && !f.othersWork
	if !s.Plan.Kind().Restores() && mayBeExpected {
		cause += "; if errors are expected, as behind a maintenance page or while both releases run, " +
			"use -max-errors 100%"
	}
	s.blame(f.member, cause, allFail)
	return true
}

// blame fails the rollout for the requests of a member. allFail means that no updated member has answered
// a request: on a quiet site, an undo can pass its first watch without one.
func (s *step) blame(member, cause string, allFail bool) {
	p := &s.Decision.Progress
	p.Blamed = member
	switch {
	case s.Plan.Kind() != kind.Undo:
		s.fail(plain(cause))
	case (allFail || !p.Proven) && len(s.repaired(*p, s.Members)) == 0:
		// The undo has not shown that it works, and has repaired no member.
		p.conclude(api.RolloutRollingBack, plain(cause))
	default:
		s.halt(cause+"; a resume continues despite failed requests", holdErrors)
	}
}

// holdForLateCounts reports whether the watch goes on, because a slow load balancer has not yet given
// two values for an updated member.
func (s *step) holdForLateCounts() bool {
	if _, limited := s.errorShare(); !limited || !s.LateCounts || s.endsOutage() {
		return false
	}

	for _, m := range s.Members {
		_, counted := s.timers.errors.updated[m.Name]
		lacksCounts := !counted && len(m.Serves) > 0 && s.Phase(m.Name) == api.PhaseUpdated
		if lacksCounts && !s.elapsed(s.timers.watching, s.Plan.Watch()+s.Plan.Patience()) {
			s.wait(holdRequests, "waiting for the counters of a load balancer")
			return true
		}
	}
	return false
}

// holdForLastRequests reports whether the last watch of a deploy goes on, because it was too short to
// show whether requests still fail. A service that had no requests before is not waited for.
func (s *step) holdForLastRequests(updated []string) bool {
	_, limited := s.errorShare()
	hadRequests := s.Plan.Start.answered() && s.Plan.Requests.Total >= minErrors
	isLast := s.Decision.Progress.Wave >= s.Plan.lastWave(s.Members)
	if !limited || !hadRequests || !isLast {
		return false
	}

	counted := s.timers.errors.timeline.of(updated).total()
	if counted.Total >= minErrors || s.elapsed(s.timers.watching, FreshCountTime) {
		return false
	}
	s.wait(holdRequests, "waiting for requests to the updated members")
	return true
}

// holdForErrors reports whether the errors of a wave fail it at the end of its watch, or prolong
// that. A few errors are all that a broken release causes on a quiet site, and a scanner causes as
// many. So they start a fresh count. TestErrorRuleAtAllRates simulates the rule, and justifies its
// numbers.
func (s *step) holdForErrors() bool {
	list := s.classifyRequests(beforeTimeout)
	f, found := list.first(inconclusive)
	switch {
	case !found:
		return false
	case s.elapsed(s.timers.watching, s.Plan.Watch()+s.Plan.Timeout()):
		return s.failErrors(s.classifyRequests(afterTimeout))
	}

	s.timers.errors.beginRecount(s.Now)
	s.wait(holdErrors, fmt.Sprintf("watching wave %d for up to %v more, because over %s of the requests to %s have failed",
		s.Decision.Progress.Wave, s.Plan.Timeout(), s.Plan.ErrorLimit(), f.subject))
	return true
}

// whyUntested returns why the error limit cannot judge the present wave, or "".
func (s *step) whyUntested() string {
	e := &s.timers.errors
	_, limited := s.errorShare()
	if !limited {
		return ""
	}

	updated := slices.Collect(maps.Keys(e.updated))
	switch {
	case sum(e.updated, updated).Total >= minRequests:
		return ""
	case len(e.last) == 0 && !s.Plan.ExpectsCounts():
		return ""
	case s.Plan.Kind() == kind.Undo && s.endsOutage(): // it has no watch
		return ""
	case e.problem != "":
		return e.problem
	}
	return fmt.Sprintf("the updated members had fewer than %d requests", minRequests)
}

// undecided returns the figures of errors that have not led to a verdict, or "".
func (list findings) undecided() string {
	for _, f := range list {
		if f.class == inconclusive || f.class == worse {
			return f.describeOwn() + " on " + f.subject + ", which allows no verdict; " + f.describeBaseline()
		}
	}
	return ""
}

// toleratedShare returns the share of the latest requests that have failed, if it is above the limit,
// and passes only because the stable value was not clearly better. Otherwise it returns 0. The sum of
// the wave would also have the errors of an outage that has ended meanwhile.
func (s *step) toleratedShare(list findings) float64 {
	limit, limited := s.errorShare()
	if !limited {
		return 0
	}

	f := list.pooled()
	tolerated := (f.class == asBad || f.class == better) && f.own.share() > limit
	outageWithoutVerdict := f.class != fine && f.latest.showBrokenMember()
	if !tolerated && !outageWithoutVerdict || f.latest.share() <= limit {
		return 0
	}
	return f.latest.share()
}

// errorWarnings returns the warnings about requests for a wave that has passed its watch. They name
// errors that were tolerated, and say why the error rate could not be tested, if so. For these cases,
// errorWarnings also sets Progress.FailedShare and Progress.Untested.
func (s *step) errorWarnings() (warnings []string) {
	p := &s.Decision.Progress
	list := s.classifyRequests(beforeTimeout)
	p.FailedShare = s.toleratedShare(list)

	// Name the errors that are above the limit, but no worse than with the stable value.
	for _, f := range list {
		if f.class != asBad || len(warnings) == maxErrors {
			continue
		}
		switch {
		case f.isPooled():
			warnings = append(warnings, fmt.Sprintf("in wave %d, %s (%.1f%%), but %s",
				p.Wave, f.describeOwn(), 100*f.own.share(), f.describeBaseline()))
		case s.cannotWorsen(f.member):
			warnings = append(warnings, "most requests to "+f.member+" fail, but it did not serve them before either")
		case s.Plan.Start.failedAlone(f.member):
			warnings = append(warnings, "many requests to "+f.member+" fail, as before the deploy")
		}
	}

	// Warn of an untested wave, unless counters are missing and the plan has already said so.
	why := cmp.Or(s.whyStallUntested(), list.undecided(), s.whyUntested())
	p.Untested = p.Untested || why != ""
	planHasWarned := s.Plan.Uncounted && s.timers.errors.problem != ""
	if why == "" || planHasWarned {
		return warnings
	}
	if s.Plan.Kind().Deploys() || s.Plan.Options.MaxErrors == "" { // its user may not know the option
		return append(warnings, fmt.Sprintf("the error rate of wave %d was not tested: %s", p.Wave, why))
	}
	return append(warnings, fmt.Sprintf("max-errors could not judge wave %d: %s", p.Wave, why))
}

// holdForRequests reports whether a member may hang, or a deploy lacks the requests for the error limit
// that its user has given.
func (s *step) holdForRequests() bool {
	if s.holdForAnswers() {
		return true
	}

	why := s.whyUntested()
	if why == "" || !s.Plan.RequiresCounts() || s.overrides(holdRequests) {
		return false
	}

	reason := fmt.Sprintf("max-errors cannot judge wave %d: %s", s.Decision.Progress.Wave, why)
	if s.elapsed(s.timers.watching, s.Plan.Timeout()) {
		s.halt(reason+"; a resume continues without enough requests", holdRequests)
	} else {
		s.wait(holdRequests, "waiting, because "+reason)
	}
	return true
}
