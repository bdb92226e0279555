package decide

import (
	"net/http"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/x/suggest"
)

// This file judges the smoke test: the pages that a host requests from itself after its install,
// while it is still drained. late_smoke.go has the exception for an undo.
//
// It runs only during a deploy. A check runs all the time, so one that uses the database would take
// all hosts out in its outage.

// HoldSmoke is the Report.Hold of a member whose smoke test fails in an undo. An undo goes on past
// a plain failure, and its promotion would then install the release there. The hold is that of
// failed requests, so one resume accepts both.
const HoldSmoke = holdErrors

// SmokeTests reports whether the hosts run their smoke tests. A repair does not: like a rollback,
// it gives a host the release that it must run in any case.
func (p *Plan) SmokeTests() bool { return p.Kind().Deploys() && p.Kind() != kind.Repair }

// The default smoke test is for a service that names no paths. Its user has not chosen the page, so
// the test fails only if a page that was quick and working clearly breaks.
const (
	DefaultSmokePath = "/"
	// DefaultSmokeTime is how long the page may take before the drain. A slower one may need more
	// than the whole test after a cold start.
	DefaultSmokeTime = time.Second
)

// SmokeResult is the answer to one path of a smoke test.
type SmokeResult struct {
	Path    string
	Status  int    // of HTTP; 0 without an answer
	Answer  string // Status in words
	Passes  bool   // by the rules of the check, or those of AsDefault
	Loop    bool   // the redirects did not end
	Default bool   // of the default smoke test
}

// AsDefault judges a result by the rules of the default smoke test. A login, a redirect or a 404 is
// as good as a page.
func (r SmokeResult) AsDefault() SmokeResult {
	r.Default = true
	r.Passes = r.Loop || !r.ServerError()
	return r
}

// ServerError reports whether the path has got 5xx or no answer.
func (r SmokeResult) ServerError() bool { return r.Status == 0 || r.Status >= 500 }

// String describes the result as a clause.
func (r SmokeResult) String() string { return "the smoke test of " + r.Path + " gets " + r.Answer }

// Smoke is the result of a member's smoke test before its drain.
type Smoke struct {
	Passed []string `json:"passed"` // paths
}

// NoteSmoke returns the paths that pass on all instances of a member, or nil if there are none.
func NoteSmoke(before []SmokeResult) *Smoke {
	var passed []string
	for _, result := range before {
		fails := func(other SmokeResult) bool { return other.Path == result.Path && !other.Passes }
		if !slices.ContainsFunc(before, fails) {
			passed = extend(passed, result.Path)
		}
	}
	if passed == nil {
		return nil
	}
	return &Smoke{passed}
}

// Has reports whether a path has passed. s may be nil.
func (s *Smoke) Has(path string) bool { return s != nil && slices.Contains(s.Passed, path) }

// SmokeVerdict is what follows from one result. It is zero if the path passes.
type SmokeVerdict struct {
	Failure string // why the member fails
	Warning string
	Forced  bool // only -force has turned a failure into the warning
}

// JudgeSmoke compares a result after the install with the report of the member from before.
func (r Rollout) JudgeSmoke(before Report, now SmokeResult) SmokeVerdict {
	passedBefore := before.Smoke.Has(now.Path)
	// A host that was down had no result. Its errors count as new, unless the service as a whole failed.
	aloneDown := before.Down && r.Plan.Start.answered() && r.Plan.Start.Health != api.DeployFailing
	isNew := passedBefore || aloneDown && now.Status >= 500

	undo := r.Plan.Kind() == kind.Undo
	switch {
	case now.Passes:
		return SmokeVerdict{}
	case now.Default && now.Status == http.StatusServiceUnavailable:
		return SmokeVerdict{Warning: now.String() + ", which counts as a maintenance page"}
	case !isNew:
		// The database may be down, and a release that repairs something else must still arrive.
		return SmokeVerdict{Warning: now.String() + ", and did not pass before the install either"}
	case undo && !now.ServerError():
		return SmokeVerdict{Warning: now.String() + ", but the earlier release may lack that path"}
	case r.Plan.Options.Force:
		return SmokeVerdict{Warning: "-force has accepted that " + now.String(), Forced: true}
	case undo && r.overrides(HoldSmoke):
		return SmokeVerdict{Warning: "a resume has accepted that " + now.String()}
	case !passedBefore:
		return SmokeVerdict{Failure: now.String() + " on a host that was down before; " +
			"if the release is not the cause, use -force"}
	}
	return SmokeVerdict{Failure: now.String() + ", but passed before the install" + now.remedy()}
}

// remedy returns the way on for an answer that the release may intend, such as a login, or "".
func (r SmokeResult) remedy() string {
	change := "with '" + suggest.Command("gossip service init -smoke") + "', or use -force"
	switch {
	case r.Default:
		return "; if the release intends that, choose another path " + change
	case r.Loop:
		return "; the test keeps no cookies, so if a browser gets the page, choose a path without a redirect " + change
	case r.Status/100 == 3:
		return "; the test follows no redirect to another host name, so choose a path without a redirect " + change
	case r.Status/100 == 4:
		return "; if the release intends that, choose another path " + change
	}
	return ""
}

// failSmoke stops an undo whose smoke test has failed on a member, as if its requests had. It
// reports whether it has done so.
func (s *step) failSmoke() bool {
	for _, m := range s.Members {
		if r := s.Report(m.Name); r.Hold == HoldSmoke && s.reported(r) {
			const allFail = false // the other members have their own results
			s.blame(m.Name, m.Name+" failed: "+r.Error, allFail)
			return true
		}
	}
	return false
}
