package members

import (
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

// withSerf starts a Serf agent with the name stock and a gossip agent with the name ours, and waits
// until they see each other.
func withSerf(t *testing.T, change func(*agent.Config)) *node.Agent {
	t.Helper()
	bind := harness.StartSerf(t, "stock", loopback.Addr(t)).Bind
	a := nodetest.Start(t, "ours", func(cfg *agent.Config) {
		cfg.StartJoin = []string{bind}
		if change != nil {
			change(cfg)
		}
	})
	nodetest.WaitMembers(t, a, 2, "alive")
	return a
}
