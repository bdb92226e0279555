package rollout

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
)

// This file judges a member of a deploy by what its installer observes.

// pollPause is the time between two polls of the installer while it does not report changes.
const pollPause = 2 * time.Second

// differsError means that a member does not run what it has installed.
type differsError string

func (e differsError) Error() string { return string(e) }

// observed reports whether this member's installer observes the service of a deploy.
func (m *Manager) observed(plan *decide.Plan) bool {
	_, followed, _ := m.cfg.Installs.Report(plan.Options.Service)
	return followed && plan.Kind().Deploys()
}

// pollInstaller asks the installer for a new report, and returns it with a channel that is closed
// when the next may differ. Findings that need a history, such as crashes, come from the permanent
// connection to the installer. live is false if that connection has not seen the same install.
func (w *member) pollInstaller(ctx context.Context) (r protocol.Report, changed <-chan struct{}, live bool) {
	name := w.plan.Options.Service
	streamed, _, changed := w.cfg.Installs.Report(name)
	r = w.cfg.Installs.Look(ctx, name)

	live = r.Order == streamed.Order && r.Order.Release != ""
	if live {
		r.Settling = streamed.Settling
		if r.Observed.Failure() == nil && streamed.Observed.Failure() != nil {
			r.Observed = streamed.Observed
			r.FailedStarts = streamed.FailedStarts
		}
	}

	if r.Order.Rollout == w.plan.ID {
		w.notices.warn(r.Warnings...)
		w.notices.override(r.Overridden)
	}
	return r, changed, live
}

// noteParts returns the containers that are down before the drain, or nil if none is known to be.
// It waits for Docker, which answers late while containers keep crashing.
func (w *member) noteParts(ctx context.Context) *decide.Parts {
	if !w.observed(w.plan) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, w.plan.Patience())
	defer cancel()
	defer w.notices.wait("", "")

	for {
		report, _, changed := w.cfg.Installs.Report(w.plan.Options.Service)
		unknown := report.Observed.Find(api.DifferenceUnknown)
		nothingInstalled := report.Order.Release == ""
		if unknown == nil || nothingInstalled {
			return decide.NoteParts(report.Observed)
		}
		w.notices.wait(string(unknown.Code), unknown.Text)
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// compareParts compares the member's containers (its parts) with their state before the change. It
// returns a difference that fails the member, or else a crash that is tolerated with a warning:
// because the container was down before, too, or because of -force.
func (w *member) compareParts(r decide.Report, now *api.Observation) (failure, tolerated *api.Difference) {
	failure, tolerated = r.CompareParts(now)
	if tolerated != nil {
		w.notices.warn(tolerated.Text + ", and did not run before the change either")
	}
	if failure == nil || !decide.MayLackDependency(now) {
		return failure, tolerated
	}

	// Some containers crash while others run, so the cause may be a missing dependency.
	records, _ := w.load()
	if w.rollout(records).AcceptsCrashes(now) {
		w.notices.warn("-force has accepted that " + failure.Text)
		w.notices.override(force.Set(force.Crashes))
		return nil, failure
	}

	// Suggest -force if a rollback to another release will show whether the candidate is the cause.
	hasEarlierRelease := !w.plan.Kind().Reinstalls() && w.plan.Created != 0
	if r.Phase == api.PhaseUpdated && hasEarlierRelease {
		w.notices.warn("if " + failure.Part +
			" also crashes after the rollback, for example because its queue is down, repeat the command with -force")
	}
	return failure, nil
}

// difference returns the text of the first difference with a code, or "".
func difference(r protocol.Report, code api.DifferenceCode) string {
	switch d := r.Observed.Find(code); {
	case d != nil:
		return d.Text
	case code == api.DifferenceUnknown && r.Order.Release == "":
		return "another install has begun"
	}
	return ""
}

// whileRunning does the work of a phase, and ends it early if the member does not run its release. The
// polls run beside the work, so that they never prolong a drain.
func (w *member) whileRunning(
	phase context.Context, r decide.Report, restored bool, work func(context.Context) outcome,
) outcome {
	if !w.observed(w.plan) {
		return work(phase)
	}

	ctx, cancel := context.WithCancelCause(phase)
	var polling sync.WaitGroup
	polling.Go(func() { cancel(w.observe(ctx, r, restored)) })
	o := work(ctx)
	cancel(nil)
	polling.Wait()

	if err, differs := errors.AsType[differsError](context.Cause(ctx)); differs {
		o.err = err
		o.Differs = true
	}
	return o
}

// observe keeps asking the installer whether the member's containers run the release. It returns a
// differsError as soon as they do not, and otherwise the error of ctx when that ends. It stores the
// result of each poll, with which this agent answers the driver at the end of a watch.
// restored means that the agent has restarted.
// install/observe/compare.go decides whether a worker has run long enough without a crash.
func (w *member) observe(ctx context.Context, r decide.Report, restored bool) error {
	polls := w.pollStateOf(w.plan.Key)
	start := time.Now()
	lastKnown := start // when the installer last knew what runs
	for {
		watch := polls.requested() // identifies the driver's question that this poll answers
		report, changed, live := w.pollInstaller(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}

		report.Observed = w.excuseEarlyCrashes(report, r, start)
		unknown := difference(report, api.DifferenceUnknown)
		starting := difference(report, api.DifferenceStarting)
		var waits wait
		failure, tolerated := w.compareParts(r, report.Observed)
		switch {
		case w.withheld(r) && !r.Withheld:
			// An operator has taken the host out of traffic since the change, and may stop it.
		case failure != nil && restored && time.Since(start) < w.plan.Patience():
			// The host may have just booted, so the containers get time to start.
			waits = wait{string(failure.Code), failure.Text}
		case failure != nil:
			return differsError(failure.Text)
		case unknown != "" && time.Since(lastKnown) >= w.plan.Timeout():
			return differsError("it is not known what runs: " + unknown)
		case unknown != "":
			waits = wait{string(api.DifferenceUnknown), unknown}
		case starting != "" && time.Since(start) < w.plan.Timeout():
			waits = wait{string(api.DifferenceStarting), starting}
		default:
			w.notices.warn(starting, difference(report, api.DifferenceTolerated))
		}

		// The promotion waits until the workers have run for a while without a crash. A worker whose
		// crashes are tolerated may never get there, so the wait for it is limited.
		settling := report.Settling
		if settling && tolerated != nil {
			settling = time.Since(start) < w.plan.Patience()
		}
		polls.record(watch, waits, settling)

		// Poll again after a pause if no change will be signalled, or if a time limit is running.
		var again <-chan time.Time
		limitRuns := waits != (wait{}) || (settling && tolerated != nil)
		if !live || limitRuns {
			again = time.After(pollPause)
		}
		select {
		case <-changed:
		case <-again:
		case <-polls.asked:
		case <-ctx.Done():
			return ctx.Err()
		}
		if unknown == "" {
			lastKnown = time.Now()
		}
	}
}

// warnIfStableDiffers warns if a member that has returned does not run the stable release. That is
// no failure of the rollback, because the member may have differed before.
func (w *member) warnIfStableDiffers(ctx context.Context) {
	if !w.observed(w.plan) {
		return
	}
	if r, _, _ := w.pollInstaller(ctx); r.Observed.Failure() != nil {
		w.notices.warn("with the stable value: " + r.Observed.Failure().Text)
	}
}

// pollState has the result of a member's last poll of its installer. The answer to a question of
// the driver cannot wait for a poll. So the first question requests one, and later ones read it
// here.
type pollState struct {
	asked chan struct{} // signals a request for a poll

	mu       sync.Mutex
	watch    int64 // the last decide.Decision.Watch that the driver has asked about
	seen     int64 // watch at the start of the last poll
	waits    wait
	settling bool
}

func (m *Manager) pollStateOf(key string) *pollState {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.polls[key] == nil {
		m.polls[key] = &pollState{asked: make(chan struct{}, 1)}
	}
	return m.polls[key]
}

func (m *Manager) forgetPollState(key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.polls, key)
}

// request requests a poll for the end of a watch, and reports whether this is the first request.
func (s *pollState) request(watch int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if watch == 0 || watch == s.watch {
		return false
	}
	s.watch = watch
	signal(s.asked)
	return true
}

func (s *pollState) requested() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.watch
}

// record stores the result of a poll that began after the request for the given watch.
func (s *pollState) record(watch int64, waits wait, settling bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seen = watch
	s.waits = waits
	s.settling = settling
}

// answer adds the last poll to the answer about the end of a watch.
func (s *pollState) answer(a *answer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a.Waits = s.waits
	a.Settling = s.settling
	pollPending := s.seen != s.watch
	a.Failing = a.Failing || pollPending || s.waits != wait{}
}
