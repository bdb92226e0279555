package members

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest/loopback"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
)

// often sets a short interval for attempts to reach lost members.
func often(cfg *agent.Config) { cfg.HealInterval = 200 * time.Millisecond }

// TestSeedsAreFoundInTheEnd: if a join reached only one seed, the agent continues to contact the
// others.
func TestSeedsAreFoundInTheEnd(t *testing.T) {
	t.Parallel()
	late := loopback.Addr(t)
	named, err := loopback.FreeAddr("127.0.0.1") // as localhost
	if err != nil {
		t.Fatal(err)
	}
	_, port, err := net.SplitHostPort(named)
	if err != nil {
		t.Fatal(err)
	}
	a := nodetest.Start(t, "a", nil)
	b := nodetest.Start(t, "b", func(cfg *agent.Config) {
		often(cfg)
		cfg.StartJoin = []string{a.GossipAddr(), late, "localhost:" + port}
	})
	nodetest.WaitMembers(t, b, 2, "alive")
	c := nodetest.Start(t, "c", func(cfg *agent.Config) { cfg.Bind = late })
	d := nodetest.Start(t, "d", func(cfg *agent.Config) { cfg.Bind = named })
	for _, x := range []*node.Agent{a, b, c, d} {
		nodetest.WaitMembers(t, x, 4, "alive")
	}
}

// TestWholeSiteOutage: all agents stop. The last one has marked all others as failed or left. After
// a restart, it finds them again, although they no longer search.
func TestWholeSiteOutage(t *testing.T) {
	t.Parallel()
	first, second := nodetest.Start(t, "w-1", nil), nodetest.Start(t, "w-2", nil)
	path := filepath.Join(t.TempDir(), "snapshot")
	long := time.Now().Add(-20 * time.Hour).Unix()
	text := fmt.Sprintf("alive: w-1 %[1]s\nnot-alive: w-1\n# gossip:seen failed %[3]d %[1]s w-1\n# gossip:seen left %[3]d %[2]s w-2\nclock: 7\n",
		first.GossipAddr(), second.GossipAddr(), long)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	last := nodetest.Start(t, "w-3", func(cfg *agent.Config) { cfg.SnapshotPath = path })
	for _, a := range []*node.Agent{first, second, last} {
		nodetest.WaitMembers(t, a, 3, "alive")
	}
}
