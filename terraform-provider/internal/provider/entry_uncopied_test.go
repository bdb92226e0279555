package provider

import (
	"fmt"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/diag"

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

func TestEntryOnNoDiskFailsAlsoWithWait(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		written             api.KVWriteResponse
		waits, fails, warns bool
	}{
		"saved and copied":         {},
		"only on another host":     {written: api.KVWriteResponse{Unsaved: "full"}, waits: true, warns: true},
		"only on this host":        {written: api.KVWriteResponse{Uncopied: "alone"}, fails: true},
		"the wait decides":         {written: api.KVWriteResponse{Uncopied: "slow"}, waits: true},
		"only in memory":           {written: api.KVWriteResponse{Uncopied: "alone", Unsaved: "full"}, fails: true},
		"only in memory with wait": {written: api.KVWriteResponse{Uncopied: "alone", Unsaved: "full"}, waits: true, fails: true},
	} {
		c := entryChange{diags: &diag.Diagnostics{}, waitsForAll: tc.waits}
		c.noteCopies(tc.written)
		if (c.uncopied != nil) != tc.fails || (c.diags.WarningsCount() > 0) != tc.warns {
			t.Errorf("%s: got the error %v and %v", name, c.uncopied, *c.diags)
		}
	}
}
