package rollout

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/gate"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/internal/registry/check"
	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/internal/system/strain"
	"github.com/gossip/gossip/agent/internal/view"
)

// This file sends the requests of the smoke test. Package decide judges them.

const (
	waitSmoke = "smoke-test"
	// smokePause follows the first attempt, and doubles with each further one.
	smokePause = time.Second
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

// fullEffort outlasts a cold start, and a restart of the database: its pauses add up to 15 s.
func fullEffort(fails func(decide.SmokeResult) bool) smokeEffort {
	return smokeEffort{attempts: 5, limit: 30 * time.Second, again: fails}
}

// noteSmoke returns the paths that pass before the change, or nil.
func (w *member) noteSmoke(phase context.Context, r decide.Report) *decide.Smoke {
	return decide.NoteSmoke(w.requestPaths(phase, r, briefEffort))
}

// smokeTest tests the candidate on this member, whose checks have passed. It has its own time,
// because the install may have used up that of the phase.
func (w *member) smokeTest(phase context.Context, r decide.Report) outcome {
	records, _ := w.loadOwn()
	rollout := w.rollout(records)
	fails := func(result decide.SmokeResult) bool { return rollout.JudgeSmoke(r, result).Failure != "" }

	results := w.requestPaths(phase, r, func(path string) smokeEffort {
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
		w.notices.warn(verdict.Warning)
		if verdict.Forced {
			w.notices.override(force.Set(force.Smoke))
		}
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

// requestPaths requests all paths of this member's smoke test at once, and returns their last
// results. Without a smoke test, it returns nil.
func (w *member) requestPaths(
	ctx context.Context, r decide.Report, effortFor func(path string) smokeEffort,
) []decide.SmokeResult {
	var paths []string
	var requests []definition.Check
	for _, s := range w.cfg.Updater.Services(selection(w.plan.Options, r)) {
		for _, path := range s.SmokePaths() {
			paths = append(paths, path)
			requests = append(requests, s.SmokeCheck(path, w.cfg.Address))
		}
	}
	if len(paths) == 0 || !w.plan.SmokeTests() {
		return nil
	}

	w.notices.wait(waitSmoke, "it runs its smoke test")
	defer w.notices.wait("", "")

	results := make([]decide.SmokeResult, len(paths))
	var requesting sync.WaitGroup
	for i, path := range paths {
		requesting.Go(func() { results[i] = w.requestPath(ctx, path, requests[i], effortFor(path)) })
	}
	requesting.Wait()
	return results
}

// requestPath repeats one request as long as the effort allows, and returns its last result.
func (w *member) requestPath(
	ctx context.Context, path string, request definition.Check, effort smokeEffort,
) decide.SmokeResult {
	ctx, cancel := strain.WithTimeout(ctx, effort.limit, context.DeadlineExceeded)
	defer cancel()

	var result decide.SmokeResult
	for attempt := range effort.attempts {
		if attempt > 0 && life.Sleep(ctx, smokePause<<(attempt-1)) != nil {
			break
		}

		page := check.RequestPage(ctx, request, w.cfg.DialService)
		if attempt > 0 && page.Status == 0 && ctx.Err() != nil {
			break // the limit has cut this attempt short, so the one before says more
		}
		result = decide.SmokeResult{Path: path, Status: page.Status, Answer: page.String(), Passes: page.Passes, Loop: page.Loop}
		if !effort.again(result) {
			break
		}
	}
	return result
}

// warnOfUntestedPages warns if only checks would test the release on some members of a plan.
func (m *Manager) warnOfUntestedPages(
	ctx context.Context, plan *decide.Plan, snap *view.Snapshot, answers map[string]answer,
) {
	var names []string
	for _, planned := range plan.Members {
		host, known := snap.Member(planned.Name)
		lacksTest := planned.Wave > 0 && !answers[planned.Name].Smoke
		if known && lacksTest && hasPages(host, plan) {
			names = append(names, planned.Name)
		}
	}
	if len(names) == 0 || !plan.SmokeTests() {
		return
	}

	// An undo requires no counters, so its plan does not say whether there are any.
	uncounted := plan.Uncounted
	if plan.Kind() == kind.Undo {
		uncounted = m.cfg.Uncounted(ctx, plan.Options.Service) != ""
	}
	if uncounted {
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
