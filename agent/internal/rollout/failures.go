package rollout

import "github.com/gossip/gossip/agent/api"

// FailedReturns returns ReturnFailed for each rollout that was rolled back, by ID.
func (m *Manager) FailedReturns() map[string][]string {
	records, _ := m.load()
	all := map[string][]string{}
	snap := m.cfg.View.Load()
	for _, r := range records.all(m.store) {
		if r.Current().State == api.RolloutRolledBack {
			all[r.Plan.ID] = ReturnFailed(r.Status(members(r, snap), ""))
		}
	}
	return all
}
