package rollout

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/system/strain"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/gate"
)

// This file sends the requests of the smoke test. Package decide judges them.

const (
	// smokePause follows the first attempt, and doubles with each further one.
	smokePause = time.Second
	// smokeTime is the most that the test of a path may take.
	smokeTime = 30 * time.Second
	// lateSmokePause is the time between two requests of a host that has traffic again.
	lateSmokePause = 2 * time.Second
)

// smokeEffort says how long a member tries one path.
type smokeEffort struct {
	attempts int
	limit    time.Duration                 // of all attempts together
	again    func(decide.SmokeResult) bool // whether a result needs another attempt
}

// briefEffort is for a path whose result cannot fail the member. In an outage, such a path may
// hang, and must not hold up the fix.
func briefEffort(string) smokeEffort {
	return smokeEffort{attempts: 2, limit: definition.BriefSmokeTime, again: decide.SmokeResult.ServerError}
}

// singleEffort is for the default path before the drain.
func singleEffort(string) smokeEffort {
	return smokeEffort{attempts: 1, limit: decide.DefaultSmokeTime, again: decide.SmokeResult.ServerError}
}

// fullEffort outlasts a cold start, and a restart of the database: its pauses add up to 15 s.
func fullEffort(fails func(decide.SmokeResult) bool) smokeEffort {
	return smokeEffort{attempts: 5, limit: smokeTime, again: fails}
}

// smokeRequest is one path of a smoke test, for one instance.
type smokeRequest struct {
	path      string
	check     definition.Check
	isDefault bool
}

// smokeRequests returns the smoke test of the selected instances of a member: the paths that they
// name, or else the default one. address is that of the member.
func smokeRequests(instances []registry.Service, address string) []smokeRequest {
	var named, defaults []smokeRequest
	for _, s := range instances {
		for _, path := range s.SmokePaths() {
			named = append(named, smokeRequest{path: path, check: s.SmokeCheck(path, address)})
		}
		if s.SpeaksHTTP(address) {
			const path = decide.DefaultSmokePath
			defaults = append(defaults, smokeRequest{path: path, check: s.SmokeCheck(path, address), isDefault: true})
		}
	}
	if named != nil {
		return named
	}
	return defaults
}

// ownSmokeRequests returns the smoke test of this member in its rollout, or nil.
func (w *member) ownSmokeRequests(r decide.Report) (_ []smokeRequest, isDefault bool) {
	requests := smokeRequests(w.cfg.Updater.Services(selection(w.plan.Options, r)), w.cfg.Address)
	isDefault = len(requests) > 0 && requests[0].isDefault
	if !w.plan.SmokeTests() {
		return nil, false
	}
	return requests, isDefault
}

// noteSmoke tests the paths before the change. The result returns those that pass, or nil. Call it
// after the drain: the default test of an undo runs meanwhile, so that a page that hangs costs no time.
func (w *member) noteSmoke(phase context.Context, r decide.Report) (result func() *decide.Smoke) {
	requests, isDefault := w.ownSmokeRequests(r)
	if isDefault && w.plan.SmokeTestsLate() {
		results := make(chan []decide.SmokeResult, 1)
		go func() { results <- w.requestPaths(phase, requests, singleEffort) }()
		return func() *decide.Smoke { return decide.NoteSmoke(<-results) }
	}

	effort := briefEffort
	if isDefault {
		effort = singleEffort
	}
	passed := decide.NoteSmoke(w.awaitPaths(phase, requests, effort))
	if isDefault && passed == nil && w.plan.Uncounted && phase.Err() == nil {
		w.notices.warn("no smoke test runs, because " + decide.DefaultSmokePath + " fails or is slow before the install; " +
			"to test another page, add -smoke PATH to 'gossip service init'")
	}
	return func() *decide.Smoke { return passed }
}

// smokeTest tests the candidate on this member, whose checks have passed. It has its own time,
// because the install may have used up that of the phase.
func (w *member) smokeTest(phase context.Context, r decide.Report) outcome {
	requests, isDefault := w.ownSmokeRequests(r)
	if isDefault && !r.Smoke.Has(decide.DefaultSmokePath) {
		return outcome{}
	}
	if isDefault && w.plan.SmokeTestsLate() {
		w.notices.setLateSmoke(decide.LateSmoke{Pending: true})
		return outcome{}
	}

	records, _ := w.loadOwn()
	rollout := w.rollout(records)
	fails := func(result decide.SmokeResult) bool { return rollout.JudgeSmoke(r, result).Failure != "" }

	results := w.awaitPaths(phase, requests, func(path string) smokeEffort {
		serverError := decide.SmokeResult{Path: path, Status: http.StatusInternalServerError}
		if fails(serverError) {
			return fullEffort(fails)
		}
		return briefEffort(path)
	})
	if phase.Err() != nil {
		return outcome{err: phase.Err()}
	}

	var failures []string
	for _, result := range results {
		verdict := rollout.JudgeSmoke(r, result)
		w.warnOfSmoke(verdict)
		if verdict.Failure != "" {
			failures = append(failures, verdict.Failure)
		}
	}
	if failures == nil {
		return outcome{}
	}

	o := outcome{err: errors.New(strings.Join(failures, "; "))}
	o.SmokeFailed = true
	if w.plan.Kind() == kind.Undo {
		o.Hold = decide.HoldSmoke
	}

	// An operator may have taken the host out of traffic, and stopped it. Its checks then fail, too.
	v, _ := w.update.Judge(gate.Watched)
	o.Withheld = v.Worse != nil && w.withheld(r)
	return o
}

func (w *member) warnOfSmoke(verdict decide.SmokeVerdict) {
	w.notices.warn(verdict.Warning)
	if verdict.Forced {
		w.notices.override(force.Set(force.Smoke))
	}
}

// testLate runs the default smoke test of an undo on a member that has traffic again. It reports each
// result, until the page works or ctx ends.
func (w *member) testLate(ctx context.Context, r decide.Report) {
	once := func(string) smokeEffort {
		return smokeEffort{attempts: 1, limit: smokeTime, again: decide.SmokeResult.ServerError}
	}
	for r.LateSmoke.Pending {
		requests, _ := w.ownSmokeRequests(r)
		results := w.requestPaths(ctx, requests, once)
		if ctx.Err() != nil {
			return
		}

		// Of several instances, the worst counts.
		records, _ := w.loadOwn()
		r.LateSmoke = decide.LateSmoke{}
		for _, result := range results {
			state, verdict := w.rollout(records).JudgeLateSmoke(r, result, w.installsFiles())
			w.warnOfSmoke(verdict)
			if state.Pending && r.LateSmoke.Failure == "" {
				r.LateSmoke = state
			}
		}
		w.notices.setLateSmoke(r.LateSmoke)

		if r.LateSmoke.Pending && life.Sleep(ctx, lateSmokePause) != nil {
			return
		}
	}
}

// awaitPaths is requestPaths, and shows operators what the member waits for.
func (w *member) awaitPaths(
	ctx context.Context, requests []smokeRequest, effortFor func(path string) smokeEffort,
) []decide.SmokeResult {
	if len(requests) == 0 {
		return nil
	}

	w.notices.wait(decide.CodeSmoke, "it runs its smoke test")
	defer w.notices.wait("", "")
	return w.requestPaths(ctx, requests, effortFor)
}

// requestPaths sends the requests of a smoke test at once, and returns their last results.
func (w *member) requestPaths(
	ctx context.Context, requests []smokeRequest, effortFor func(path string) smokeEffort,
) []decide.SmokeResult {
	results := make([]decide.SmokeResult, len(requests))
	var requesting sync.WaitGroup
	for i, request := range requests {
		requesting.Go(func() { results[i] = w.requestPath(ctx, request, effortFor(request.path)) })
	}
	requesting.Wait()
	return results
}

// requestPath repeats one request as long as the effort allows, and returns its last result.
func (w *member) requestPath(ctx context.Context, request smokeRequest, effort smokeEffort) decide.SmokeResult {
	ctx, cancel := strain.WithTimeout(ctx, effort.limit, context.DeadlineExceeded)
	defer cancel()

	var result decide.SmokeResult
	for attempt := range effort.attempts {
		if attempt > 0 && life.Sleep(ctx, smokePause<<(attempt-1)) != nil {
			break
		}

		page := check.RequestPage(ctx, request.check, w.cfg.DialService)
		if attempt > 0 && page.Status == 0 && ctx.Err() != nil {
			break // the limit has cut this attempt short, so the one before says more
		}
		result = decide.SmokeResult{
			Path: request.path, Status: page.Status, Answer: page.String(), Passes: page.Passes, Loop: page.Loop,
		}
		if request.isDefault {
			result = result.AsDefault()
		}
		if !effort.again(result) {
			break
		}
	}
	return result
}

// warnOfUntestedPages warns if only checks would test the release on some members of a plan. Their
// HTTP checks have another port than the service, or their agents lack the default smoke test.
func warnOfUntestedPages(plan *decide.Plan, snap *view.Snapshot, answers map[string]answer) {
	if !plan.Uncounted || !plan.SmokeTests() {
		return
	}

	var names []string
	for _, planned := range plan.Members {
		host, known := snap.Member(planned.Name)
		lacksTest := planned.Wave > 0 && !answers[planned.Name].Smoke
		if known && lacksTest && hasPages(host, plan) {
			names = append(names, planned.Name)
		}
	}
	if len(names) > 0 {
		plan.Warnings = append(plan.Warnings, "no load balancer counts failed requests, and no smoke test runs on "+
			phrase.Some(names)+", so a release whose pages fail would pass; add -smoke PATH to 'gossip service init' there")
	}
}

// hasPages reports whether the service of a plan has a port and an HTTP check on a member. A smoke
// test cannot help a worker or a database.
func hasPages(host *view.Member, plan *decide.Plan) bool {
	own, _ := instances(host, plan.Options)
	for _, candidate := range own {
		for c := range candidate.Instance.EachCheck {
			if c.Type == definition.TypeHTTP && candidate.Instance.Port != 0 {
				return true
			}
		}
	}
	return false
}
