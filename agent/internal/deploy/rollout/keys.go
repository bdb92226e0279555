package rollout

import (
	"context"
	"slices"
)

// This file is about the keys of entries. deploy_files.go checks the keys of signed releases.

// Keys returns the keys whose rollouts the store still has, each with the ID of the one that has not
// ended, or with "". The caller must not modify the result.
func (m *Manager) Keys() map[string]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.catchUp()
	return m.cachedKeys()
}

// cachedKeys is Keys for the records that were read so far. Each read and write of an entry needs
// them, so the result is kept until read finds a change that concerns a rollout. The caller holds mu.
func (m *Manager) cachedKeys() map[string]string {
	if m.keys != nil {
		return m.keys
	}

	m.keys = map[string]string{}
	for _, r := range m.records.all(m.store) {
		id := m.keys[r.Plan.Key]
		if id == "" && active(r) {
			id = r.Plan.ID
		}
		m.keys[r.Plan.Key] = id
	}
	return m.keys
}

// Readers returns, for each key, the live members that have a handler or template for it. Members that
// are silent may have one, so they are included.
func (m *Manager) Readers(ctx context.Context, keys []string) map[string][]string {
	var asked []string
	for _, member := range m.cfg.View.Load().Members {
		if up(member) {
			asked = append(asked, member.Name)
		}
	}

	// A member that gives no answer is not asked again, because each question to a silent
	// member takes seconds. It is assumed to read that key, and all following keys.
	var assumedReaders []string
	readers := map[string][]string{}
	for _, key := range keys {
		answers := m.askAll(ctx, asked, question{Key: key}, nil)
		var knownReaders, askAgain []string
		for _, name := range asked {
			if !hasAnswered(answers, name) {
				assumedReaders = append(assumedReaders, name)
				continue
			}
			askAgain = append(askAgain, name)
			if answers[name].Reads {
				knownReaders = append(knownReaders, name)
			}
		}

		readers[key] = slices.Sorted(slices.Values(append(knownReaders, assumedReaders...)))
		asked = askAgain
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
