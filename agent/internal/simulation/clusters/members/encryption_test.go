package members

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
)

// TestEncryptMode tests each pair of steps from no key to required encryption. Agents work together,
// by TCP and UDP, if they are at most one step apart. Only the last step reveals its keys.
func TestEncryptMode(t *testing.T) {
	t.Parallel()
	const key = "T9jncgl9mbLus+baTTa7q7nPSUrXwbDi2dhbtqir37s="
	modes := []string{"none", "accept", "send", "require"}
	start := func(t *testing.T, mode, cluster string) *node.Agent {
		t.Helper()
		return nodetest.Start(t, mode, func(cfg *agent.Config) {
			cfg.Cluster = cluster
			if mode != "none" {
				cfg.EncryptKey, cfg.EncryptMode = key, mode
			}
		})
	}
	test := func(t *testing.T, from, to, cluster string, compatible bool) {
		t.Helper()
		a, b := start(t, from, cluster), start(t, to, cluster)
		_, err := nodetest.Dial(t, a).Join(t.Context(), []string{b.GossipAddr()}, false)
		if (err == nil) != compatible {
			t.Fatalf("join: %v; want success: %v", err, compatible)
		}
		if !compatible {
			return
		}
		var list api.KeyResponse
		agenttest.Poll(t, "answers of both agents", func() bool {
			list, err = a.Session().Keys(t.Context(), api.CommandListKeys, "")
			return list.NumResp == 2
		}, func() string { return fmt.Sprint(list, err) })
		if want := strings.Count(from+to, "require"); list.Keys[key] != want {
			t.Errorf("%d agents listed the key, want %d", list.Keys[key], want)
		}
		if from == "accept" {
			if sent, err := a.Session().Keys(t.Context(), api.CommandInstallKey, key); err == nil || sent.NumResp > 0 {
				t.Errorf("a key was sent as plaintext: %+v, %v", sent, err)
			}
		}
	}
	for _, cluster := range []string{"", "prod"} {
		for i, from := range modes {
			for j, to := range modes {
				if i != j {
					t.Run(from+","+to+","+cluster, func(t *testing.T) {
						t.Parallel()
						test(t, from, to, cluster, max(i-j, j-i) == 1)
					})
				}
			}
		}
	}
}
