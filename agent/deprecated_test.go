package agent_test

import (
	"context"
	"testing"

	"github.com/gossip/gossip/agent"
	"github.com/gossip/gossip/agent/agenttest"
	"github.com/gossip/gossip/agent/api"
)

func TestDeprecatedKeyMethods(t *testing.T) {
	t.Parallel()
	const first, second = "MDEyMzQ1Njc4OWFiY2RlZg==", "ZmVkY2JhOTg3NjU0MzIxMA=="
	a := agenttest.Cluster(t, "k", 1, func(_ int, cfg *agent.Config) { cfg.EncryptKey = first })[0]
	for i, step := range []struct {
		change func(context.Context, string) (api.KeyResponse, error)
		key    string
	}{{a.InstallKey, second}, {a.UseKey, second}, {a.RemoveKey, first}} {
		if _, err := step.change(t.Context(), step.key); err != nil {
			t.Fatalf("step %d: %v", i, err)
		}
	}
	if got, err := a.ListKeys(t.Context()); err != nil || len(got.Keys) != 1 || got.PrimaryKeys[second] != 1 {
		t.Errorf("got %+v, %v", got, err)
	}
}
