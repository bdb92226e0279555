//go:build long

package programs_test

import (
	"testing"
	"time"

	"github.com/gossip/gossip/examples/internal/harness"
)

// By default, HAProxy drops its servers after 30 s without an answer.
func TestHAProxySnippetOutlastsTheAgent(t *testing.T) {
	t.Parallel()
	need(t, "haproxy")
	ctx, s := within(t), stage(t)
	a := startAgent(ctx, t, s, harness.AgentConfig{Name: "a"})
	startWeb(ctx, t, s, a, "web", "only")
	addr := startWithSnippet(ctx, t, s, a)
	awaitOnly(ctx, t, addr, "only")

	a.Kill()
	pace := time.Tick(200 * time.Millisecond)
	for end := time.Now().Add(50 * time.Second); time.Now().Before(end); <-pace {
		must(harness.Get(ctx, addr))(t)
	}
}
