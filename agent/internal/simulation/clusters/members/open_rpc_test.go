package members

import (
	"strings"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
	"github.com/gossip/gossip/agent/internal/simulation/harness"
)

func TestOpenRPCIsWarnedOf(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		addr string
		auth agent.Secret
		want int
	}{{"0.0.0.0:0", "", 1}, {"0.0.0.0:0", "token", 0}, {"127.0.0.1:0", "", 0}} {
		cfg := agenttest.Config("x")
		cfg.RPCAddr, cfg.RPCAuth = tt.addr, tt.auth
		log := &harness.Buffer{}
		a, err := node.New(cfg, node.Options{LogOutput: log})
		if err != nil {
			t.Fatal(err)
		}
		if err := a.Start(t.Context()); err != nil {
			t.Fatal(err)
		}
		nodetest.Stop(t, a)
		if n := strings.Count(log.String(), "[WARN] agent.ipc: RPC is open to the network"); n != tt.want {
			t.Errorf("%s with token %q: %d warnings, want %d:\n%s", tt.addr, string(tt.auth), n, tt.want, log)
		}
	}
}
