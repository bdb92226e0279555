package provider

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
)

// The only other member is alive, but has no room for the value.
func TestUnconfirmedEntryFailsAndIsRepeated(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for a member")
	}
	t.Parallel()
	large := fmt.Sprintf(`"key": "k", "value": %q`, strings.Repeat("x", 200_000))
	for name, tc := range map[string]struct {
		before, config string
		retry          effect
	}{
		"creation":           {"", large, toReplace},
		"creation overwrite": {"", large + `, "overwrite": true`, toReplace},
		"update":             {`"key": "k", "value": "small"`, large, toUpdate},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			agents := agenttest.Cluster(t, "kv", 2, func(i int, cfg *agent.Config) {
				if i == 1 {
					cfg.KVLimit = 1
				}
			})
			other, c := agenttest.Dial(t, agents[0]), newCore(t, "gossip_entry", agents[0].RPCAddr())
			if tc.before != "" {
				c.applies(toCreate, tc.before)
			}
			for i := range 4 {
				writeEntry(t, other, fmt.Sprint("fill/", i), strings.Repeat("x", 500_000))()
			}

			c.applyFails(tc.config, "saved only here")
			_, err := other.KVWrite(t.Context(), api.KVWrite{Key: "fill/", Prefix: true, Delete: true})
			succeeds(t, err)
			c.applies(tc.retry, tc.config)
			succeeds(t, checkEntry(t, agenttest.Dial(t, agents[1]), "k", strings.Repeat("x", 200_000)))
		})
	}
}
