package rollout

import (
	"context"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/update"
	"github.com/gossip/gossip/agent/x/gate"
)

// selection returns the instances of this agent that a rollout concerns.
func selection(o api.RolloutOptions, r decide.Report) update.Selection {
	return update.Select(o.Service, o.ServiceTags).With(r.Before)
}

// judge returns the verdict for a member that is not changing.
func (m *Manager) judge(plan *decide.Plan, r decide.Report) (gate.Verdict, <-chan struct{}) {
	list, next := m.cfg.Updater.Observe(selection(plan.Options, r))
	v := r.Baseline(plan).Judge(list, gate.Watched)
	if r.Phase == api.PhaseUpdated && !r.Unhealthy && v.Worse == nil {
		v.Worse = v.Down // the candidate has repaired this member, which must last
	}
	return v, next
}

// withheld reports whether an operator has taken all selected instances out of traffic.
func (w *member) withheld(r decide.Report) bool {
	list := w.cfg.Updater.Services(selection(w.plan.Options, r))
	return len(list) > 0 && !slices.ContainsFunc(list, func(s registry.Service) bool { return !s.Withheld })
}

// watch follows the checks of an updated member, and returns when its report must change:
//
//   - with an error, if a check stays worse than before the change;
//   - without an error, if a member that was still critical after its update (r.Unhealthy), or
//     that was retired, has become healthy.
//
// A retired member is one that an operator has taken out of traffic and stopped. Its checks may
// fail until it gets traffic again. restored means that the agent has restarted; failures are then
// ignored for a grace period.
func (w *member) watch(ctx context.Context, r decide.Report, restored bool) outcome {
	var grace <-chan time.Time // nil outside the grace period
	if restored {
		grace = time.After(w.plan.Patience())
	}

	type checkID struct{ instance, name string }
	worse := map[checkID]int{} // the number of worse runs since all checks last passed
	for {
		v, next := w.judge(w.plan, r)
		withheld := w.withheld(r) // an operator keeps the member out of traffic
		recovered := r.Unhealthy && v.Down == nil
		stillRetired := r.Retired && withheld
		inGrace := grace != nil
		switch {
		case v.Err() == nil && (r.Retired || recovered):
			return outcome{Host: decide.Host{Down: v.Down != nil}}
		case v.Err() == nil:
			grace = nil
			clear(worse)
		case v.Worse != nil && !inGrace && !stillRetired:
			// Run the check again. The member fails when the check has no further try.
			check := checkID{v.Worse.Instance, v.Worse.Check}
			worse[check]++
			if !w.cfg.Updater.Repeat(v.Worse, worse[check]) {
				return outcome{err: v.Worse, Host: decide.Host{Withheld: withheld}}
			}
		}

		select {
		case <-next:
		case <-grace:
			grace = nil
		case <-ctx.Done():
			return outcome{}
		}
	}
}

// watchFailed follows the checks of a failed member that waits for its rollback, and keeps it
// drained if r.Drain is set. It returns when r.Broken must change, which says whether a check is
// worse than before the update.
func (w *member) watchFailed(ctx context.Context, r decide.Report) outcome {
	judge := func(gate.Stage) (gate.Verdict, <-chan struct{}) { return w.judge(w.plan, r) }
	if r.Drain {
		// If this fails, another update has the instances, and drains them.
		if err := w.open(ctx, r); err == nil {
			w.update.Evict()
			judge = w.update.Judge
		}
	}

	for {
		v, next := judge(gate.Watched)
		recovered := r.Broken && v.Err() == nil
		newlyBroken := !r.Broken && v.Worse != nil
		if recovered || newlyBroken {
			return outcome{Host: decide.Host{Broken: newlyBroken}}
		}
		select {
		case <-next:
		case <-ctx.Done():
			return outcome{}
		}
	}
}

// confirmWatch answers whether an updated member passes. At the end of a watch, its checks first run
// again, and its installer looks again.
func (m *Manager) confirmWatch(plan *decide.Plan, r decide.Report, watch int64, a *answer) {
	polls := m.pollStateOf(plan.Key)
	m.watchMu.Lock()
	if polls.request(watch) {
		m.cfg.Updater.Recheck(selection(plan.Options, r), gate.Watched)
	}
	m.watchMu.Unlock()

	v, _ := m.judge(plan, r)
	a.Failing = v.Err() != nil
	if watch != 0 && m.observed(plan) {
		polls.answer(a)
		a.Digests = m.ownDigests(plan)
	}
}
