package main

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
)

// The only other member is alive, but has no room for the values.
func TestClientsFailWithoutCopy(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for a member")
	}
	t.Parallel()
	agents := agenttest.Cluster(t, "uncopied", 2, func(i int, cfg *agent.Config) {
		cfg.HTTPAddr = "127.0.0.1:0"
		if i == 1 {
			cfg.KVLimit = 1
		}
	})
	a, value := agents[0], strings.Repeat("x", 200_000)
	for i := range 4 {
		clustertest.WriteEntry(t, (*node.Agent)(a), fmt.Sprint("fill/", i), strings.Repeat("x", 500_000))
	}
	file := exportFile(t, []api.Entry{{Key: "imported", Value: []byte(value)}})

	const text = "saved only here"
	var clients sync.WaitGroup
	for _, request := range []string{"PUT kv/http", "POST gossip/entries/put?key=page"} {
		clients.Go(func() {
			if got := clustertest.AskConsul(t, (*node.Agent)(a), request, value); !strings.HasPrefix(got, "500") || !strings.Contains(got, text) {
				t.Errorf("%s: got %.200s", request, got)
			}
		})
	}
	wantRun(t, a, 1, text, "kv", "put", "command", value)
	for range 2 { // the second import has nothing to write
		wantRun(t, a, 1, text, "kv", "import", file)
	}
	clients.Wait()
	wantRun(t, a, 1, text, "kv", "put", "command", value+"2")
	wantRun(t, a, 1, "repeat it with -version ", "kv", "rollback", "command")

	wantRun(t, a, 0, "Deleted 4", "kv", "rm", "-recursive", "fill/")
	wantRun(t, a, 0, "1 are equal", "kv", "import", file)
	if got := outputOf(t, agents[1], "kv get imported"); !strings.Contains(got, value) {
		t.Errorf("the other member has %d bytes", len(got))
	}
}
