package rollout

import (
	"context"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/gate"
	"github.com/gossip/gossip/agent/internal/registry"
	"github.com/gossip/gossip/agent/internal/rollout/decide"
	"github.com/gossip/gossip/agent/internal/update"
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

// watch returns when a check of an updated member stays worse, when a member that stayed critical
// passes, or when a retired member passes again or gets traffic. After a restart, the checks have time
// to pass first.
func (w *member) watch(ctx context.Context, r decide.Report, restored bool) outcome {
	var grace <-chan time.Time
	if restored {
		grace = time.After(w.plan.Patience())
	}
	worse := map[[2]string]int{} // runs, by instance and check, since all checks have passed
	for {
		v, next := w.judge(w.plan, r)
		switch withheld := w.withheld(r); {
		case v.Err() == nil && (r.Retired || r.Unhealthy && v.Down == nil):
			return outcome{Host: decide.Host{Down: v.Down != nil}}
		case v.Err() == nil:
			grace = nil
			clear(worse)
		case v.Worse != nil && grace == nil && !(r.Retired && withheld):
			check := [2]string{v.Worse.Instance, v.Worse.Check}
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

// watchFailed keeps the drain of a member that waits for its return. It returns when the member has
// become broken, or has recovered.
func (w *member) watchFailed(ctx context.Context, r decide.Report) outcome {
	judge := func(gate.Stage) (gate.Verdict, <-chan struct{}) { return w.judge(w.plan, r) }
	if r.Drain && w.open(ctx, r) == nil { // another update has the instances otherwise, and drains them
		w.update.Evict()
		judge = w.update.Judge
	}
	for {
		v, next := judge(gate.Watched)
		if r.Broken && v.Err() == nil || !r.Broken && v.Worse != nil {
			return outcome{Host: decide.Host{Broken: !r.Broken}}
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
	sight := m.sightOf(plan.Key)
	m.watchMu.Lock()
	if sight.ask(watch) {
		m.cfg.Updater.Recheck(selection(plan.Options, r), gate.Watched)
	}
	m.watchMu.Unlock()
	v, _ := m.judge(plan, r)
	a.Failing = v.Err() != nil
	if watch != 0 && m.observed(plan) {
		sight.answer(a)
	}
}
