package update

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/gate"
)

// has reports whether an instance belongs to the update. One that was selected by its ID still does
// after it has registered with a new ID.
func (u *Update) has(s registry.Service) bool {
	selected := u.selected.With(u.before)
	if selected(s) {
		return true
	}
	return u.req.Select == nil && slices.Contains(u.lease.IDs(), s.ID)
}

// Observe is Updater.Observe for the instances of the update.
func (u *Update) Observe() ([]gate.Instance, <-chan struct{}) {
	if u.req.Select == nil {
		// This update may run within that of a rollout, so no number of leases shows a conflict.
		return u.updater.observe(u.has, math.MaxInt)
	}
	return u.updater.observe(u.has, 1)
}

// noteBaseline records the results of the checks before the update, unless the request has them. A
// check that fails in this baseline may also fail after the update. So each check that does not pass
// runs again first: an outdated or missing result would hide a failure that the update causes.
func (u *Update) noteBaseline(ctx context.Context) error {
	u.before = u.req.Before
	if u.before != nil {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, u.req.BalancerTimeout)
	defer cancel()
	needsRecheck := func(c gate.Check) bool {
		return !c.TTL && c.Status != service.Passing && !c.Is(u.req.IgnoreChecks)
	}
	u.updater.eachCheck(u.has, func(_ gate.Instance, c gate.Check) {
		if needsRecheck(c) {
			u.updater.cfg.Registry.Recheck(c.ID)
		}
	})

	// Wait until each of them has a new result.
	for {
		list, next := u.Observe()
		var missingResult error
		for _, i := range list {
			at := slices.IndexFunc(i.Checks, func(c gate.Check) bool { return needsRecheck(c) && c.Last == "" })
			if at >= 0 {
				missingResult = fmt.Errorf("check %q has no result", i.Checks[at].Name)
			}
		}
		if missingResult == nil {
			u.before = gate.Note(list, u.req.IgnoreChecks)
			return nil
		}

		select {
		case <-next:
		case <-ctx.Done():
			return missingResult
		}
	}
}

// Before returns the checks as they were before the change.
func (u *Update) Before() *gate.Baseline { return u.before }

// HasChecks reports whether the instances had checks of their own before the change.
func (u *Update) HasChecks() bool {
	return slices.ContainsFunc(u.before.Instances, func(n gate.Noted) bool { return n.Service != "" && n.Checks > 0 })
}

// Judge returns the present verdict of the gate, and a channel that is closed when it may have changed.
func (u *Update) Judge(stage gate.Stage) (gate.Verdict, <-chan struct{}) {
	list, next := u.Observe()
	return u.before.Judge(list, stage), next
}

// Verify runs the checks at once, and repeats failed ones quickly, until they pass the gate. If ctx
// ends before, the error is a *gate.CheckError. Without checks it succeeds at once.
func (u *Update) Verify(ctx context.Context) (gate.Verdict, error) {
	return u.VerifyWith(ctx, u.req.Patience)
}

// VerifyWith runs the checks again after the change, and waits until none is worse than before, or
// ctx ends. It is Verify with an explicit patience.
//
// patience concerns checks that were already critical before the change. Normally they are excused.
// But if they keep all instances out of traffic (Verdict.Down), VerifyWith first waits that long for
// them to recover. With a patience of 0, no critical check is excused.
func (u *Update) VerifyWith(ctx context.Context, patience time.Duration) (gate.Verdict, error) {
	u.verified = false
	u.lease.Share(false) // from here on, no second update may lease these instances
	u.updater.Recheck(u.has, gate.Changed)

	start := time.Now()
	retry := time.NewTimer(pause(start))
	defer retry.Stop()
	for {
		v, next := u.Judge(gate.Changed)
		err := unmet(v, patience)
		awaitsRecovery := v.Down != nil && time.Since(start) < patience
		passed := err == nil && !awaitsRecovery
		if ctx.Err() != nil || passed {
			u.verified = err == nil
			u.replaced = v.Replaced
			return v, err
		}

		if failed := cmp.Or(v.Worse, v.Critical()); failed != nil {
			u.reportWait(WaitChecks, u.updater.PublicText(failed))
		}
		select {
		case <-next:
		case <-retry.C:
			includeCritical := awaitsRecovery || patience == 0
			u.retry(v, includeCritical)
			retry.Reset(pause(start))
		case <-ctx.Done():
			// The next round returns the last verdict.
		}
	}
}

// unmet returns the error of a verdict. Without patience, an excused critical check is one, too.
func unmet(v gate.Verdict, patience time.Duration) error {
	if critical := v.Critical(); v.Err() == nil && critical != nil && patience == 0 {
		return critical
	}
	return v.Err()
}

// retry runs the checks that the update waits for. Others keep their interval: quick runs would
// exhaust their thresholds. With includeCritical, it also waits for checks that were critical
// before.
func (u *Update) retry(v gate.Verdict, includeCritical bool) {
	u.updater.eachFailed(u.has, u.before.Ignore, func(i gate.Instance, c gate.Check) {
		excused := slices.ContainsFunc(v.Excused, func(f *gate.CheckError) bool {
			awaited := includeCritical && f.Status == service.Critical
			return f.Instance == i.ID && f.Check == c.Name && !awaited
		})
		if !excused {
			u.updater.cfg.Registry.RunNow(c.ID)
		}
	})
}

// Finish ends the drain and any damping, and waits until the load balancers use the instances. It
// calls Verify unless that has just succeeded. Instances that an operator has taken out of traffic
// stay out; see Serving. Finish closes the update, also after an error.
func (u *Update) Finish(ctx context.Context) error {
	defer u.Close()

	v, _ := u.Judge(gate.Changed)
	if !u.verified || unmet(v, u.req.Patience) != nil {
		if _, err := u.Verify(ctx); err != nil {
			return err
		}
	}

	u.mu.Lock()
	closed := u.closed
	u.invalidateOnClose = false
	u.mu.Unlock()
	if closed {
		return errors.New("the update has already ended")
	}

	u.lease.Undamp() // forget the flapping, which the previous release has caused
	u.lease.Drain(false)
	if u.req.NoDrain {
		return nil
	}
	return u.confirm(ctx, inTraffic)
}

// Serving returns why an instance of a finished update cannot take requests now, or nil. A handler
// may have made the update, so neither the drain of a rollout nor the wait for entry handlers counts.
func (u *Update) Serving() error {
	if u.updater.cfg.Registry.Closed() {
		return errors.New("the agent leaves the cluster, so its instances get no traffic")
	}
	for _, s := range u.services() {
		heldByAgent := !s.Withheld && (s.Leases > 0 || s.Instance.Status == service.Maintenance)
		if heldByAgent {
			continue
		}
		if state, why := classify(s); !state.Usable() && !slices.Contains(u.replaced, s.ID) {
			return fmt.Errorf("%s gets no traffic: %s", s.ID, why)
		}
	}
	return nil
}
