package setup

import (
	"context"
	"net/http"
	"testing"

	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/node"
	"github.com/gossip/gossip/agent/internal/node/nodetest"
)

// pendingRestart is the program of an agent in whose files kv_limit has changed.
type pendingRestart struct{}

func (pendingRestart) Reload(context.Context) (api.ReloadResponse, error) {
	return api.ReloadResponse{Restart: []string{"kv_limit"}}, nil
}

// Only 'gossip reload' fails for such a setting. 'service init' and Consul's clients have not changed it.
func TestReloadWhileASettingWaitsForARestart(t *testing.T) {
	t.Parallel()
	cfg := agenttest.Config("a")
	cfg.HTTPAddr = "127.0.0.1:0"
	a, err := node.New(cfg, node.Options{Reloader: pendingRestart{}})
	check(t, err)
	check(t, a.Start(t.Context()))
	defer nodetest.Stop(t, a)

	local := LocalAgent{Client: nodetest.Dial(t, a)}
	check(t, local.reload(t.Context()))

	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://"+a.HTTPAddr().String()+"/v1/agent/reload", nil)
	check(t, err)
	resp, err := http.DefaultClient.Do(req)
	check(t, err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Errorf("Consul's reload: got %s", resp.Status)
	}
}
