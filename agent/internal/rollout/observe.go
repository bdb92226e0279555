package rollout

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/install/protocol"
	"github.com/gossip/gossip/agent/internal/rollout/decide"
)

// This file judges a member of a deploy by what its installer observes.

// lookPause is the time between two looks while the installer does not report changes.
const lookPause = 2 * time.Second

// differsError means that a member does not run what it has installed.
type differsError string

func (e differsError) Error() string { return string(e) }

// observed reports whether this member's installer observes the service of a deploy.
func (m *Manager) observed(plan *decide.Plan) bool {
	_, followed, _ := m.cfg.Installs.Report(plan.Options.Service)
	return followed && plan.Kind().Deploys()
}

// look returns a new report, and a channel that is closed when the next may differ. The lasting
// connection adds what needs a history. live is false if that connection has not seen the install.
func (w *member) look(ctx context.Context) (r protocol.Report, changed <-chan struct{}, live bool) {
	name := w.plan.Options.Service
	lasting, _, changed := w.cfg.Installs.Report(name)
	r = w.cfg.Installs.Look(ctx, name)
	live = r.Order == lasting.Order && r.Order.Release != ""
	if live {
		r.Settling = lasting.Settling
		if r.Observed.Failure() == nil && lasting.Observed.Failure() != nil {
			r.Observed = lasting.Observed
		}
	}
	if r.Order.Rollout == w.plan.ID {
		w.news.warn(r.Warnings...)
	}
	return r, changed, live
}

// noteParts returns the state of the containers before the drain. It waits for Docker, which answers
// late while containers keep crashing.
func (w *member) noteParts(ctx context.Context) *decide.Parts {
	if !w.observed(w.plan) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, w.plan.Patience())
	defer cancel()
	defer w.news.wait("", "")
	for {
		report, _, changed := w.cfg.Installs.Report(w.plan.Options.Service)
		unknown := report.Observed.Find(api.DifferenceUnknown)
		if unknown == nil || report.Order.Release == "" {
			return decide.NoteParts(report.Observed)
		}
		w.news.wait(string(unknown.Code), unknown.Text)
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// compareParts returns the difference that fails this member, or else one that only warns.
func (w *member) compareParts(r decide.Report, now *api.Observation) (failure, tolerated *api.Difference) {
	failure, tolerated = r.CompareParts(now)
	if tolerated != nil {
		w.news.warn(tolerated.Text + ", and did not run before the change either")
	}
	if failure == nil || !decide.MayLackDependency(now) {
		return failure, tolerated
	}
	if records, _ := w.load(); w.rollout(records).AcceptsCrashes(now) {
		w.news.warn("-force has accepted that " + failure.Text)
		return nil, failure
	}
	if r.Phase == api.PhaseUpdated && !w.plan.Kind().Reinstalls() && w.plan.Created != 0 {
		w.news.warn("if " + failure.Part + " also crashes after the rollback, as without its queue, repeat the command with -force")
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
// looks run beside the work, so that they never prolong a drain.
func (w *member) whileRunning(phase context.Context, r decide.Report, restored bool, work func(context.Context) outcome) outcome {
	if !w.observed(w.plan) {
		return work(phase)
	}
	ctx, cancel := context.WithCancelCause(phase)
	var looking sync.WaitGroup
	looking.Go(func() { cancel(w.observe(ctx, r, restored)) })
	o := work(ctx)
	cancel(nil)
	looking.Wait()
	if err, differs := errors.AsType[differsError](context.Cause(ctx)); differs {
		o.err = err
		o.Differs = true
	}
	return o
}

// observe returns why the member fails, or the error of ctx. After a restart of the agent, which may
// have been a boot, the containers have time to start.
func (w *member) observe(ctx context.Context, r decide.Report, restored bool) error {
	sight := w.sightOf(w.plan.Key)
	start := time.Now()
	for known := start; ; {
		watch := sight.wanted()
		report, changed, live := w.look(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		unknown := difference(report, api.DifferenceUnknown)
		starting := difference(report, api.DifferenceStarting)
		var waits wait
		failure, tolerated := w.compareParts(r, report.Observed)
		switch {
		case w.withheld(r) && !r.Withheld: // an operator retires the host
		case failure != nil && restored && time.Since(start) < w.plan.Patience():
			waits = wait{string(failure.Code), failure.Text}
		case failure != nil:
			return differsError(failure.Text)
		case unknown != "" && time.Since(known) >= w.plan.Timeout():
			return differsError("it is not known what runs: " + unknown)
		case unknown != "":
			waits = wait{string(api.DifferenceUnknown), unknown}
		case starting != "" && time.Since(start) < w.plan.Timeout():
			waits = wait{string(api.DifferenceStarting), starting}
		default:
			w.news.warn(starting, difference(report, api.DifferenceTolerated))
		}
		// A worker that keeps crashing never settles. The other workers still get their time.
		settling := report.Settling && (tolerated == nil || time.Since(start) < w.plan.Patience())
		sight.saw(watch, waits, settling)
		var again <-chan time.Time
		if !live || waits != (wait{}) || settling && tolerated != nil {
			again = time.After(lookPause)
		}
		select {
		case <-changed:
		case <-again:
		case <-sight.asked:
		case <-ctx.Done():
			return ctx.Err()
		}
		if unknown == "" {
			known = time.Now()
		}
	}
}

// lookBack warns if a member that has returned does not run the stable release. That is no failure of
// the rollback, because the member may have differed before.
func (w *member) lookBack(ctx context.Context) {
	if !w.observed(w.plan) {
		return
	}
	if r, _, _ := w.look(ctx); r.Observed.Failure() != nil {
		w.news.warn("with the stable value: " + r.Observed.Failure().Text)
	}
}

// A sight connects the looks of a member with the questions of its driver, which cannot wait for one.
type sight struct {
	asked chan struct{}

	mu       sync.Mutex
	watch    int64 // the last decide.Decision.Watch that the driver has asked about
	seen     int64 // watch at the start of the last look
	waits    wait
	settling bool
}

func (m *Manager) sightOf(key string) *sight {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sights[key] = cmp.Or(m.sights[key], &sight{asked: make(chan struct{}, 1)})
	return m.sights[key]
}

func (m *Manager) forgetSight(key string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.sights, key)
}

// ask asks for a look, and reports whether the end of this watch is new.
func (s *sight) ask(watch int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if watch == 0 || watch == s.watch {
		return false
	}
	s.watch = watch
	signal(s.asked)
	return true
}

func (s *sight) wanted() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.watch
}

func (s *sight) saw(watch int64, waits wait, settling bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seen = watch
	s.waits = waits
	s.settling = settling
}

// answer adds the last look to the answer about the end of a watch.
func (s *sight) answer(a *answer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a.Waits = s.waits
	a.Settling = s.settling
	a.Failing = a.Failing || s.seen != s.watch || s.waits != wait{}
}
