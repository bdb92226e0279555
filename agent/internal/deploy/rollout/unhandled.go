package rollout

import (
	"context"
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
)

// A host that joins after a rollout gets the value of the key. If it lacks the handler, it keeps
// serving what its machine image has, and all its checks pass. This file finds such hosts.

// Unhandled returns api.Rollout.Unhandled, by the ID of the rollout. It asks each host once. sees
// reports whether the caller may see a key and a service.
func (m *Manager) Unhandled(ctx context.Context, sees func(key, service string) bool) map[string][]string {
	snap := m.cfg.View.Load()
	ids := map[string]string{}    // by key
	keys := map[string][]string{} // by member
	for _, plan := range m.plansThatNeedHandlers() {
		if !sees(plan.Key, plan.Options.Service) {
			continue
		}

		ids[plan.Key] = plan.ID
		for _, member := range snap.Members {
			own, selected := instances(member, plan.Options)
			if selected && up(member) && len(serves(own)) > 0 {
				keys[member.Name] = append(keys[member.Name], plan.Key)
			}
		}
	}

	asked := slices.Sorted(maps.Keys(keys))
	answers := m.askEach(ctx, asked, func(member string) question { return question{Keys: keys[member]} }, nil)
	hosts := map[string][]string{}
	for _, member := range asked {
		for _, key := range answers[member].Unread {
			hosts[ids[key]] = append(hosts[ids[key]], member)
		}
	}
	return hosts
}

// plansThatNeedHandlers returns the last promoted rollout of each key that has a value, if handlers or
// templates have applied it to one service.
func (m *Manager) plansThatNeedHandlers() (plans []*decide.Plan) {
	records, _ := m.loadOwn()
	settled := map[string]bool{} // by key
	for _, r := range records.all(m.store) {
		plan := r.Plan
		state := r.Current().State
		if settled[plan.Key] || state.Ended() && state != api.RolloutPromoted {
			continue
		}
		settled[plan.Key] = true

		e := m.store.Get(plan.Key)
		inEffect := state == api.RolloutPromoted && e != nil && !e.Deleted
		service := plan.Options.Service
		isRelease := plan.Key == api.DeployKey(service) // the status of deploys names its hosts
		if inEffect && plan.Handled && service != "" && !isRelease {
			plans = append(plans, plan)
		}
	}
	return plans
}
