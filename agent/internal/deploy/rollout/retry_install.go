package rollout

import (
	"context"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
	"github.com/gossip/gossip/agent/internal/update"
)

// An undo or a repair is promoted although its install has failed on a host. That host still serves,
// and its agent repeats the install outside any rollout.

// DrainForRetry drains this host if the handler with these variables is about to repeat the failed
// install of a promoted undo or repair. Call finish after the handler. A host that cannot be spared
// installs without a drain, because the release must still arrive.
func (m *Manager) DrainForRetry(ctx context.Context, env []string) (finish func()) {
	plan := m.failedInstall(env)
	if plan == nil || plan.Options.NoDrain {
		return func() {}
	}

	o := plan.Options
	req := update.Request{
		Service:      o.Service,
		Select:       update.Select(o.Service, o.ServiceTags),
		IgnoreChecks: o.IgnoreChecks,
		Patience:     plan.Patience(),
		MinHealthy:   max(plan.Servers[o.Service]-plan.Limit, 1),
		Unconfirmed:  true,
	}
	if o.Drain != nil {
		req.Drain = time.Duration(*o.Drain)
	}

	u, err := m.cfg.Updater.Begin(ctx, req)
	if err != nil {
		m.cfg.Log.Warn("a failed install is repeated without a drain", "service", o.Service, "err", err)
		return func() {}
	}
	return func() {
		ctx, cancel := context.WithTimeout(ctx, plan.Patience())
		defer cancel()
		_ = u.Finish(ctx) // after an error, the checks keep the host out of traffic, and report it
	}
}

// failedInstall returns the promoted rollout whose install a handler repeats, or nil.
func (m *Manager) failedInstall(env []string) *decide.Plan {
	records, _ := m.loadOwn()
	for _, plan := range records.plans {
		if !plan.Kind().Restores() || !slices.Contains(env, "GOSSIP_ENTRY_KEY="+plan.Key) || !m.observed(plan) {
			continue
		}

		r := records.rollout(plan, m.store)
		own := r.Report(m.cfg.Self)
		promoted := r.Stable == plan.Version
		failedHere := own.Error != "" && own.Phase != api.PhaseReturning
		if promoted && failedHere && m.cfg.Entries.HandlerFailure(plan.Key) != "" {
			return plan
		}
	}
	return nil
}
