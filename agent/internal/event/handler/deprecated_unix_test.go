//go:build unix

package handler_test

import (
	"os"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/event/handler"
)

func TestConcurrency(t *testing.T) {
	t.Parallel()
	const script = "echo start >> DIR/out; until test -e DIR/free; do sleep 0.01; done; echo end >> DIR/out #"
	r := start(t, func(cfg *handler.Config) { cfg.Concurrency = 2 }, script+"a", script+"b", script+"c")
	r.events.Append(&event.User{Name: "go"})
	r.until("two scripts run", func() bool { return strings.Count(r.read("out"), "start") >= 2 })
	if n := r.runner.Stats().Running; n != 2 {
		t.Errorf("%d scripts run", n)
	}
	if err := os.WriteFile(r.path("free"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	r.finish()
	if got := r.read("out"); !strings.HasPrefix(got, "start\nstart\nend\n") || strings.Count(got, "end") != 3 {
		t.Errorf("got %q", got)
	}
}
