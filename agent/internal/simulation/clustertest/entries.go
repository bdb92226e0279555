package clustertest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// Write writes an entry on an agent. An empty value deletes it. It waits for no other member, so that
// a test can act while the entry is still on its way.
func (c *Cluster) Write(at, key, value string) {
	c.T.Helper()
	w := api.KVWrite{Key: key, Value: []byte(value), Delete: value == ""}
	if _, err := c.Agents[at].Session().KVWrite(c.T.Context(), api.KVWriteRequest{Writes: []api.KVWrite{w}, NoWait: true}); err != nil {
		c.T.Fatalf("write %s on %s: %v", key, at, err)
	}
}

// Entries returns what an agent has stored, as sorted pairs KEY=VALUE. It omits the store's own ID.
func (c *Cluster) Entries(at string) string {
	c.T.Helper()
	stored := c.Agents[at].Stored()

	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(stored)) {
		if !strings.HasPrefix(key, kv.ClusterKey("")) {
			pairs = append(pairs, key+"="+stored[key])
		}
	}
	return strings.Join(pairs, " ")
}

// AwaitEntries waits until all agents have these entries, and equal digests.
func (c *Cluster) AwaitEntries(want string, limit time.Duration) time.Duration {
	c.T.Helper()
	return harness.Within(c.T, limit, 100*time.Millisecond, func() error {
		bad := ""
		digests := map[string]bool{}
		for name, a := range c.Agents {
			digests[a.StoreStat("digest")] = true
			if got := c.Entries(name); got != want {
				bad = fmt.Sprintf("%s has\n%s\nwant\n%s", name, got, want)
			}
		}
		if bad != "" || len(digests) != 1 {
			return fmt.Errorf("%d different digests; %s", len(digests), bad)
		}
		return nil
	})
}
