package rollout

import (
	"context"
	"slices"
)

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

// Readers returns, for each key, the live members that have a handler or template for it. Members that
// are silent, or whose version cannot answer, may have one, so they are included.
func (m *Manager) Readers(ctx context.Context, keys []string) map[string][]string {
	var asked, unknown []string
	for _, member := range m.cfg.View.Load().Members {
		if up(member) {
			asked = append(asked, member.Name)
		}
	}

	readers := map[string][]string{}
	for _, key := range keys {
		answers := m.askAll(ctx, asked, question{Key: key}, nil)
		var names, answering []string
		for _, name := range asked {
			a := answers[name]
			if !a.Supported {
				unknown = append(unknown, name)
				continue
			}
			answering = append(answering, name)
			if a.Reads {
				names = append(names, name)
			}
		}

		asked = answering // each further question to a silent member would take seconds
		readers[key] = slices.Sorted(slices.Values(append(names, unknown...)))
	}
	return readers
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
