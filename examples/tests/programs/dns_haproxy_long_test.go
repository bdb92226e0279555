//go:build long

package programs_test

import (
	"fmt"
	"strings"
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

// HAProxy learns of a drain only seconds later, so its backups must have the other zones.
func TestHAProxySnippetHasOtherZonesAsBackups(t *testing.T) {
	t.Parallel()
	need(t, "haproxy")
	ctx, s := within(t), stage(t)
	a := startAgent(ctx, t, s, harness.AgentConfig{Name: "a", Args: []string{"-tag=zone=a"}})
	b := startAgent(ctx, t, s, harness.AgentConfig{Name: "b", Args: []string{"-tag=zone=b", "-join=" + a.Gossip}})
	near := openWeb(t, "near")
	for agent, web := range map[*harness.Agent]*harness.Service{a: near, b: openWeb(t, "far")} {
		runGossip(ctx, t, s, agent, "service", "register", "-name=web", "-prefer-zone=1", fmt.Sprint("-port=", harness.Port(web.Addr)))
	}
	eventually(ctx, t, func() error {
		if text := runGossip(ctx, t, s, a, "why", "web"); !strings.Contains(text, "2 of 2 instances.\nZone a has enough") {
			return fmt.Errorf("why prints %s", text)
		}
		return nil
	})
	addr := startWithSnippet(ctx, t, s, a)
	awaitOnly(ctx, t, addr, "near")

	near.Kill()
	for range 20 {
		if text, err := harness.Get(ctx, addr); !strings.Contains(text, "hello from far") {
			t.Fatalf("got %q, %v; want the other zone", text, err)
		}
	}
}
