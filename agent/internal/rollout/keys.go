package rollout

// Keys returns the keys whose rollouts the store still has, each with the ID of the one that has not
// ended, or with "". A nil Manager has none.
func (m *Manager) Keys() map[string]string {
	if m == nil {
		return nil
	}
	records, _ := m.loadOwn()
	keys := map[string]string{}
	for _, r := range records.all(m.store) {
		id := keys[r.Plan.Key]
		if id == "" && active(r) {
			id = r.Plan.ID
		}
		keys[r.Plan.Key] = id
	}
	return keys
}

// Holders returns the members that have reported that they have the candidate of a rollout.
func (m *Manager) Holders(id string) map[string]bool {
	records, _ := m.load()
	holders := map[string]bool{}
	if plan := records.plans[id]; plan != nil {
		r := records.rollout(plan, m.store)
		for member := range r.Reports {
			holders[member] = r.Report(member).HasCandidate()
		}
	}
	return holders
}
