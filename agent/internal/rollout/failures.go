package rollout

import "github.com/gossip/gossip/agent/api"

// Failures are the members that a rollout has left broken, which its state does not show.
type Failures struct {
	ReturnFailed []string `json:"return_failed,omitempty"` // the rollback has failed on them
	Failed       []string `json:"failed,omitempty"`        // an undo was promoted although they have failed
}

// Failures returns those of the rollouts that have ended, by ID.
func (m *Manager) Failures() map[string]Failures {
	records, _ := m.load()
	all, snap := map[string]Failures{}, m.cfg.View.Load()
	for _, r := range records.all(m.store) {
		var f Failures
		switch state := r.Current().State; {
		case state == api.RolloutRolledBack:
			f.ReturnFailed = ReturnFailed(r.Status(members(r, snap), ""))
		case state == api.RolloutPromoted && r.Plan.Undoes != "":
			for _, member := range r.Status(members(r, snap), "").Members {
				if member.Phase == api.PhaseFailed {
					f.Failed = append(f.Failed, member.Name)
				}
			}
		}
		all[r.Plan.ID] = f
	}
	return all
}
