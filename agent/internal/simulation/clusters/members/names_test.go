package members

import (
	"net"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
)

// TestClusterNames: agents of two clusters do not join, and log the reason in one line.
func TestClusterNames(t *testing.T) {
	t.Parallel()
	prod := nodetest.Cluster(t, "p", 2, func(_ int, cfg *agent.Config) { cfg.Cluster = "prod" })
	for _, name := range []string{"stage", ""} {
		cfg := agenttest.Config("x")
		cfg.Cluster, cfg.StartJoin = name, []string{prod[0].GossipAddr()}
		a, err := node.New(cfg, node.Options{})
		if err == nil {
			err = a.Start(t.Context())
		}
		if err == nil || !strings.Contains(err.Error(), `that member belongs to cluster "prod"`) || strings.Contains(err.Error(), "\n") {
			t.Errorf("cluster %q: got %v", name, err)
		}
	}
	nodetest.WaitMembers(t, prod[0], 2, "alive")
}

// TestReplacedNode: a member restarts at another address before the others have marked it as
// failed. It gets its name back soon, and does not lose a vote.
func TestReplacedNode(t *testing.T) {
	t.Parallel()
	soon := func(cfg *agent.Config) { cfg.ReclaimTimeout = 500 * time.Millisecond }
	agents := nodetest.Cluster(t, "r", 3, func(_ int, cfg *agent.Config) { soon(cfg) })
	nodetest.Stop(t, agents[2])
	again := nodetest.Start(t, "r-3", func(cfg *agent.Config) {
		soon(cfg)
		cfg.StartJoin = []string{agents[0].GossipAddr()}
	})
	for _, a := range []*node.Agent{agents[0], agents[1], again} {
		nodetest.WaitFor(t, a, "r-3 at its new address", func(members []api.Member) bool {
			m := clustertest.Member(members, "r-3")
			return m.Status == "alive" && net.JoinHostPort(m.Addr.String(), strconv.Itoa(int(m.Port))) == again.GossipAddr()
		})
	}
	select {
	case <-again.Done():
		t.Error("it gave up its name")
	default:
	}
}

// TestNameTaken: if two live agents have the same name, the members vote, and the newer agent
// exits.
func TestNameTaken(t *testing.T) {
	t.Parallel()
	agents := nodetest.Cluster(t, "v", 3, nil)
	twin := nodetest.Start(t, "v-3", func(cfg *agent.Config) { cfg.StartJoin = []string{agents[0].GossipAddr()} })
	select {
	case <-twin.Done():
		if err := twin.Err(); err == nil || !strings.Contains(err.Error(), "set another node_name") {
			t.Errorf("Err = %v, want the cause and the remedy", err)
		}
	case <-time.After(time.Minute):
		t.Error("it stays")
	}
	nodetest.WaitMembers(t, agents[0], 3, "alive")
	select {
	case <-agents[2].Done():
		t.Error("the one who was there first goes")
	default:
	}
}
