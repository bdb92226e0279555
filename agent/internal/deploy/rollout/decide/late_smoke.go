package decide

import (
	"cmp"
	"net/http"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// This file has the default smoke test of an undo. An undo is for emergencies, and its release may
// start slowly, so a page that the user has not chosen must not keep it from any host. But its files
// may have a password that was revoked since, and then the undo must not report success.
//
// So a host requests the page only after it has traffic again, and repeats that until the page works.
// The result counts once, before the promotion, and changes only what the undo reports.

// lateSmokeTime is how long the promotion waits for pages that still fail.
const lateSmokeTime = 30 * time.Second

// LateSmoke is the state of that test on one member. It is zero if the page has passed, or is not tested.
type LateSmoke struct {
	// Pending means that the member still requests the page.
	Pending bool `json:"pending,omitempty"`
	// Failure describes the last answer, if that fails the member at the promotion.
	Failure string `json:"failure,omitempty"`
}

// SmokeTestsLate reports whether the default smoke test follows the return to traffic.
func (p *Plan) SmokeTestsLate() bool { return p.Kind() == kind.Undo }

// JudgeLateSmoke returns the state after one result, and the verdict with its warning. withFiles
// means that the release has files.
func (r Rollout) JudgeLateSmoke(before Report, now SmokeResult, withFiles bool) (LateSmoke, SmokeVerdict) {
	verdict := r.JudgeSmoke(before, now)
	switch {
	case verdict.Failure == "":
		return LateSmoke{}, verdict
	case now.Status < http.StatusInternalServerError: // no answer, as from a cold cache
		return LateSmoke{Pending: true}, SmokeVerdict{}
	}

	failure := now.String() + ", but passed before the undo"
	if withFiles {
		failure += "; if a password has changed since, deploy this tag with the present files"
	}
	return LateSmoke{Pending: true, Failure: failure}, SmokeVerdict{}
}

// holdForLateSmoke puts the promotion off while updated members still request their page, and
// reports whether it has done so.
func (s *step) holdForLateSmoke(updated []string) bool {
	var pending, unanswered []string
	for _, name := range updated {
		test := s.Report(name).LateSmoke
		if test.Pending {
			pending = append(pending, name)
		}
		if test.Pending && test.Failure == "" {
			unanswered = append(unanswered, name)
		}
	}
	if pending == nil || s.Plan.Options.Force {
		return false
	}

	s.timers.lateSmokeSince = cmp.Or(s.timers.lateSmokeSince, s.Now)
	if !s.elapsed(s.timers.lateSmokeSince, lateSmokeTime) {
		s.wait(CodeSmoke, "waiting up to "+lateSmokeTime.String()+" for "+DefaultSmokePath+" to work on "+phrase.Some(pending))
		return true
	}

	if unanswered != nil {
		p := &s.Decision.Progress
		p.Warnings = extend(p.Warnings, "the smoke test of "+DefaultSmokePath+" has no answer yet on "+phrase.Some(unanswered))
	}
	return false
}
