package entries

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
)

// TestDoctorComparesStores: the verdict has what is wrong with the store of another member.
func TestDoctorComparesStores(t *testing.T) {
	t.Parallel()
	var small string
	agents := nodetest.Cluster(t, "store", 2, func(i int, cfg *agent.Config) {
		if i == 1 { // a write on the other agent must not depend on the speed of the disk
			cfg.DataDir = t.TempDir()
			cfg.KVLimit, small = 1, cfg.NodeDir()
		}
	})
	if err := os.WriteFile(filepath.Join(small, "entries-dropped-1.json"), []byte("[]"), 0o600); err != nil {
		t.Fatal(err)
	}
	for i := range 6 {
		clustertest.WriteEntry(t, agents[0], fmt.Sprint(i), strings.Repeat("x", 500_000))
	}
	var verdict string
	agenttest.Poll(t, "the verdict", func() bool {
		resp, err := nodetest.Dial(t, agents[0]).Doctor(t.Context(), api.DoctorRequest{})
		verdict = fmt.Sprint(resp.Verdict, err)
		return err == nil && !resp.Healthy && strings.Contains(verdict, "store-2: entries: its store (4 entries) differs") &&
			strings.Contains(verdict, "raise its kv_limit") && strings.Contains(verdict, "entries-dropped-1.json")
	}, func() string { return verdict })
}
