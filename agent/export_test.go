package agent

import "github.com/gossip/gossip/agent/internal/entries/kv"

// HoldStore calls f while the agent cannot change its store, which must have an entry.
func HoldStore(a *Agent, f func()) {
	a.kv.Each("", "", func(*kv.Entry) bool {
		f()
		return false
	})
}
