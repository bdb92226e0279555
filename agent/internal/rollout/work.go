package rollout

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/rollout/decide"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/update"
)

const (
	// contactWait is the minimum time for a member to reach another agent after its change.
	contactWait = 3 * time.Second
	// forcedWait limits the wait for load balancers after the value has changed: the drain is
	// renewed after a restart, or the member is broken.
	forcedWait = 15 * time.Second
)

var errCutOff = errors.New("it cannot reach the cluster after the change")

// work does what a phase requires. restored means that the agent was restarted in this phase.
func (w *member) work(phase context.Context, r decide.Report, restored bool) error {
	if r.Phase == api.PhaseUpdated {
		return w.watch(phase, r, restored)
	}
	if r.Phase == api.PhaseReturnFailed {
		return w.awaitRecovery(phase, r)
	}
	ctx, cancel := context.WithTimeout(phase, r.Deadline.Sub(w.cfg.Now()))
	defer cancel()
	if r.Phase == api.PhaseDraining {
		if err := w.awaitCandidate(ctx); err != nil {
			return err
		}
	}
	if err := w.begin(ctx, r); err != nil {
		return err
	}
	switch r.Phase {
	case api.PhaseApplying:
		err := w.awaitApplied(ctx)
		if ctx.Err() != nil && phase.Err() == nil {
			w.killCandidate()
		}
		return err
	case api.PhaseVerifying:
		err := w.verify(ctx, r)
		return cmp.Or(w.contact(phase, r.Deadline), err)
	case api.PhaseUndraining:
		return w.each(ctx, (*update.Update).Finish)
	case api.PhaseReturning:
		return w.verifyReturn(phase, r)
	default:
		return nil
	}
}

// awaitApplied waits for the handlers and templates of the key.
func (w *member) awaitApplied(ctx context.Context) error {
	if err := w.cfg.Entries.AwaitHandlers(ctx, w.plan.Key); err != nil {
		return err
	}
	return w.cfg.Templates(ctx, w.plan.Key)
}

// awaitCandidate waits for a large value, which may arrive after the admission.
func (w *member) awaitCandidate(ctx context.Context) error {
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

// names returns the names of the services of this agent that the rollout concerns.
func (w *member) names() (names []string) {
	for _, s := range w.services(w.plan.Options.Service) {
		names = append(names, s.Name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// begin starts the updates of the services, unless an earlier phase has. Only the drain before the
// change may fail because of the load balancers: later, the member has to go on.
func (w *member) begin(ctx context.Context, r decide.Report) error {
	if w.updates != nil {
		return nil
	}
	req := update.Request{NoDrain: !r.Drain, Wait: w.plan.Timeout(), BalancerTimeout: w.plan.BalancerWait()}
	req.Force = r.Phase != api.PhaseDraining
	if r.Phase != api.PhaseDraining && r.Phase != api.PhaseReturnDraining {
		req.BalancerTimeout = min(w.plan.Timeout()/4, forcedWait)
	} else if drain := w.plan.Options.Drain; drain != nil {
		req.Drain = time.Duration(*drain)
	}
	names := w.names()
	w.updates = make([]*update.Update, len(names))
	err := concurrently(len(names), func(i int) (err error) {
		req := req
		req.Service = names[i]
		w.updates[i], err = w.cfg.Updater.Begin(ctx, req)
		return err
	})
	if err != nil {
		w.closeUpdates()
	}
	return err
}

func (w *member) each(ctx context.Context, step func(*update.Update, context.Context) error) error {
	return concurrently(len(w.updates), func(i int) error { return step(w.updates[i], ctx) })
}

// concurrently returns the first error of n calls.
func concurrently(n int, f func(int) error) error {
	errs := make([]error, n)
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() { errs[i] = f(i) })
	}
	running.Wait()
	return cmp.Or(errs...)
}

func (w *member) closeUpdates() {
	for _, u := range w.updates {
		if u != nil {
			u.Close()
		}
	}
	w.updates = nil
}

// contact waits until another agent answers. Checks of the host itself pass without a network.
func (w *member) contact(ctx context.Context, deadline time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, max(deadline.Sub(w.cfg.Now()), contactWait))
	defer cancel()
	for {
		records, _ := w.loadOwn()
		snap, q := w.cfg.View.Load(), question{Key: w.plan.Key, ID: w.plan.ID}
		others := peers(snap, 3)
		switch {
		case snap.Confidence.Distrust() != "":
		case len(others) == 0 && w.mayBeAlone(records.rollout(w.plan, w.store)):
			return nil
		case len(w.askAll(ctx, others, q, func(map[string]answer) bool { return true })) > 0:
			return nil
		}
		if life.Sleep(ctx, retryPause) != nil {
			return errCutOff
		}
	}
}
