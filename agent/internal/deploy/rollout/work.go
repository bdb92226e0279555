package rollout

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/update"
	"github.com/gossip/gossip/agent/x/gate"
)

// This file has the steps of one host: it drains, installs, awaits its checks, and serves again.
// rollout_test.go tests them with a good release, and rollback_test.go with a bad one.

const (
	// contactWait is the minimum time for a member to reach another agent after its change.
	contactWait = 3 * time.Second
	// resultWait is the minimum time for the results of checks: the deadline can pass while the agent is down.
	resultWait = 3 * time.Second
	// forcedWait limits the wait for load balancers after the value has changed: the drain is
	// renewed after a restart, or the member is broken.
	forcedWait = 15 * time.Second
)

var errIsolated = errors.New("it cannot reach the cluster after the change")

// outcome is the result of the work of a phase.
type outcome struct {
	decide.Host
	err error
}

// work does what a phase requires. restored means that the agent was restarted in this phase.
func (w *member) work(phase context.Context, r decide.Report, restored bool) outcome {
	switch r.Phase {
	case api.PhaseUpdated:
		return w.watchUpdated(phase, r, restored)
	case api.PhaseFailed:
		return w.watchFailed(phase, r)
	case api.PhaseReturnFailed:
		return outcome{err: w.awaitRecovery(phase, r)}
	case api.PhaseDraining:
		return w.drain(phase, r)
	default:
		return w.change(phase, r, restored)
	}
}

// watchUpdated follows the checks and the containers of an updated member. In an undo, its default
// smoke test runs meanwhile.
func (w *member) watchUpdated(phase context.Context, r decide.Report, restored bool) outcome {
	ctx, cancel := context.WithCancel(phase)
	var testing sync.WaitGroup
	defer testing.Wait()
	defer cancel()
	testing.Go(func() { w.testLate(ctx, r) })

	return w.whileRunning(ctx, r, restored, func(ctx context.Context) outcome {
		return w.watch(ctx, r, restored)
	})
}

// drain prepares the change of this member: it notes the state of its checks and containers, and
// takes it out of traffic. Each of the steps has its own time limit.
func (w *member) drain(phase context.Context, r decide.Report) (o outcome) {
	// The member keeps serving until it has all that the change needs.
	o.err = w.awaitCandidate(phase)
	if o.err != nil {
		return o
	}
	w.awaitIdle(phase)
	o = w.awaitDownload(phase)
	if o.err != nil {
		return o
	}

	// Note the baseline, with which the member is compared after the change.
	o.Parts = w.noteParts(phase)
	o.err = w.open(phase, r)
	if o.err != nil {
		return o
	}
	v, _ := w.update.Judge(gate.Watched)
	o.Before = w.update.Before()
	o.Down = v.Down != nil
	o.Withheld = w.withheld(r)
	o.Idle = !w.reads(w.plan.Key)
	if !o.Down && !r.Touched { // otherwise it serves no pages, or already those of the candidate
		passed := w.noteSmoke(phase, r)
		defer func() { o.Smoke = passed() }()
	}

	// A lack of other instances, or of a confirmation by load balancers, only pauses the rollout.
	o.err = w.update.Drain(phase)
	if short, ok := errors.AsType[*update.ShortageError](o.err); ok {
		o.Hold = decide.HoldLast + short.Service
	} else if errors.Is(o.err, update.ErrUnconfirmed) {
		o.Hold = decide.HoldBalancers
	}
	if w.plan.Options.Force && w.update.DrainUnconfirmed() {
		w.notices.override(force.Set(force.Balancers))
	}
	return o
}

// change does the work of the phases that follow the first drain: it applies and verifies the
// candidate, ends the drain, or returns to the stable value.
func (w *member) change(phase context.Context, r decide.Report, restored bool) (o outcome) {
	// Drain for a rollback, or again if a restart of the agent has ended the drain.
	if w.update == nil || r.Phase == api.PhaseReturnDraining {
		if err := w.drainAgain(phase, r); err != nil {
			return outcome{err: err}
		}
	}

	// These phases run handlers, which may start updates of their own. The time in which the
	// handlers are busy with other keys does not count.
	if r.Phase == api.PhaseApplying || r.Phase == api.PhaseReturning {
		w.update.Share()
		o.Waited = w.awaitTurn(phase)
		r.Deadline = r.Deadline.Add(o.Waited)
	}

	left := r.Deadline.Sub(w.cfg.Now())
	if r.Phase == api.PhaseVerifying {
		// The deadline may have passed while the agent was down, and the checks still need some time.
		left = max(left, min(resultWait, w.plan.Timeout()))
	}
	ctx, cancel := context.WithTimeout(phase, left)
	defer cancel()

	switch r.Phase {
	case api.PhaseApplying:
		queued := o.Waited
		o = w.apply(phase, left)
		o.Waited += queued
		if o.err != nil {
			w.awaitMigrationReport(phase)
		}
	case api.PhaseVerifying:
		w.installed = time.Now()
		o = w.whileRunning(ctx, r, restored, func(ctx context.Context) outcome {
			v, err := w.update.VerifyWith(ctx, w.plan.Recovery())
			return outcome{decide.Host{Down: v.Down != nil}, err}
		})
		// The loss of contact with the cluster takes precedence over the result of the checks.
		if err := w.awaitContact(phase, r.Deadline); err != nil {
			o.err = err
		}
		if o.err == nil && w.plan.SmokeTests() {
			o = w.smokeTest(phase, r)
		}
	case api.PhaseUndraining:
		o.err = w.update.Finish(ctx)
	case api.PhaseReturning:
		o.err = w.verifyReturn(phase, r)
		v, _ := w.update.Judge(gate.Watched)
		o.Broken = o.err != nil && v.Worse != nil
	default:
		// The phase return-draining needs only the drain above.
	}

	// A check may fail because an operator has taken the host out of traffic, and stopped it.
	if _, ofGate := errors.AsType[*gate.CheckError](o.err); ofGate {
		o.Withheld = w.withheld(r)
	}
	return o
}

// drainAgain takes this member out of traffic in a phase that follows its first drain.
func (w *member) drainAgain(phase context.Context, r decide.Report) error {
	if err := w.open(phase, r); err != nil {
		return err
	}
	if r.Broken && r.Drain {
		// Its checks have become worse with the candidate, so also publish it as critical.
		w.update.Evict()
	}
	return w.update.Drain(phase)
}

// awaitTurn waits while the handlers of the key are busy with other keys, and returns that time.
func (w *member) awaitTurn(phase context.Context) time.Duration {
	ctx, cancel := context.WithTimeout(phase, decide.MaxQueueTime)
	defer cancel()
	start := time.Now()
	w.notices.wait(waitHandlers, "its handler is busy with other keys")
	defer w.notices.wait("", "")
	_ = w.cfg.Entries.AwaitHandlerTurn(ctx, w.plan.Key) // after that, the timeout of the rollout runs
	return time.Since(start)
}

// awaitIdle is awaitTurn before the change. It also waits for a script that has the key itself, such as
// the first installation on a new host.
func (w *member) awaitIdle(phase context.Context) {
	ctx, cancel := context.WithTimeout(phase, decide.MaxQueueTime)
	defer cancel()
	w.awaitTurn(ctx)
	w.notices.wait(waitHandlers, "its handler still runs for an earlier value")
	defer w.notices.wait("", "")
	_ = w.cfg.Entries.AwaitHandlerRuns(ctx, w.plan.Key) // as in awaitTurn
}

// reads reports whether this agent has a handler or template for a key.
func (m *Manager) reads(key string) bool {
	return m.cfg.Entries.HasHandler(key) || m.cfg.HasTemplate(key)
}

// awaitApplied waits for the handlers and templates of the key. Handlers that have failed in an
// earlier phase get another attempt at once. In the first attempt, a failure is already the result:
// a quick handler can end before this wait begins.
func (w *member) awaitApplied(ctx context.Context) error {
	if !w.firstAttempt {
		w.cfg.Entries.RetryHandlers(w.plan.Key)
	}
	if err := w.cfg.Entries.AwaitHandlers(ctx, w.plan.Key); err != nil {
		return err
	}
	if err := w.cfg.Templates(ctx, w.plan.Key); err != nil {
		return templateError{err}
	}
	return nil
}

// templateError is an error of Config.Templates. It can quote the values of entries.
type templateError struct{ error }

func (e templateError) Unwrap() error { return e.error }

// templateFailed is the public form of a templateError.
const templateFailed = "a template has failed, or was late; to see why, use sudo, or a token with the level write"

// awaitCandidate waits for a large value, which may arrive after the admission.
func (w *member) awaitCandidate(phase context.Context) error {
	ctx, cancel := context.WithTimeout(phase, w.plan.BalancerWait())
	defer cancel()
	for {
		_, changed := w.loadOwn()
		if candidate(w.plan, w.store) != nil {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return errors.New("the candidate has not arrived")
		}
	}
}

// open sets w.update, the handle that drains and verifies this member's services, unless an earlier
// phase has set it. Only the drain before the change may fail because of the load balancers. In
// later phases the member has to go on, so the request has Force.
func (w *member) open(ctx context.Context, r decide.Report) (err error) {
	if w.update != nil {
		return nil
	}

	o := w.plan.Options
	records, _ := w.loadOwn()
	req := update.Request{
		Service:         o.Service,
		Select:          update.Select(o.Service, o.ServiceTags),
		IgnoreChecks:    o.IgnoreChecks,
		Patience:        w.plan.Patience(),
		NoDrain:         !r.Drain,
		TakeTurns:       w.rollout(records).Queued(r),
		Wait:            w.plan.Timeout(),
		BalancerTimeout: w.plan.BalancerWait(),
		Force:           r.Phase != api.PhaseDraining,
		Unconfirmed:     w.rollout(records).AcceptsUnconfirmed(),
		Progress: func(text string, warning bool) {
			if warning {
				w.notices.warn(text)
			}
		},
		Waiting: w.reportWait,
	}
	if r.Phase == api.PhaseDraining {
		req.NotLast = w.rollout(records).Guarded() // services whose last server must not be drained
	}
	if r.Touched {
		// The member already got the candidate, so compare its checks with the saved earlier results.
		req.Before = r.Baseline(w.plan)
	}

	switch r.Phase {
	case api.PhaseDraining, api.PhaseFailed, api.PhaseReturnDraining:
		// The value is about to change. Extend the drain by the time that other agents need to learn
		// of it. Up to 2*Limit changes spread at once: Limit members begin a drain, and as many end one.
		if o.Drain != nil && *o.Drain > 0 {
			req.Drain = time.Duration(*o.Drain) + w.cfg.Entries.Replicator().SpreadTime(2*w.plan.Limit)
		}
	default:
		// The value has changed already, so wait only briefly for the load balancers.
		req.BalancerTimeout = min(w.plan.Timeout()/4, forcedWait)
	}

	w.update, err = w.cfg.Updater.Open(ctx, req)
	return err
}

// reportWait leaves out the output of checks just after an install, when those of a good release fail, too.
func (w *member) reportWait(code, text string) {
	startupTime := min(w.plan.Timeout()/4, w.plan.Patience())
	if code == update.WaitChecks && w.observed(w.plan) && time.Since(w.installed) < startupTime {
		text = "it is starting"
	}
	w.notices.wait(code, text)
}

func (w *member) closeUpdate() {
	if w.update != nil {
		w.update.Close()
	}
	w.update = nil
}

// awaitContact waits until another agent answers, unless this one is meant to be alone. The change
// may have broken the network, and the checks of the host itself pass without one.
func (w *member) awaitContact(ctx context.Context, deadline time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, max(deadline.Sub(w.cfg.Now()), contactWait))
	defer cancel()

	for {
		records, _ := w.loadOwn()
		snap := w.cfg.View.Load()
		q := question{Key: w.plan.Key, ID: w.plan.ID}
		others := peers(snap, 3)
		switch {
		case snap.Confidence.Distrust() != "":
			// The agent appears isolated, so keep waiting.
		case len(others) == 0 && w.mayBeAlone(records.rollout(w.plan, w.store)):
			return nil
		default:
			oneIsEnough := func(map[string]answer) bool { return true }
			if answers := w.askAll(ctx, others, q, oneIsEnough); len(answers) > 0 {
				return nil
			}
		}

		if life.Sleep(ctx, retryPause) != nil {
			return errIsolated
		}
	}
}
