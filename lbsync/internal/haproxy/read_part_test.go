package haproxy

import (
	"testing"

	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/haproxy/cli"
	"github.com/gossip/gossip/lbsync/internal/lbtest"
)

// With an old report that the others are up, a guard would let the last working server go.
func TestProbeSkipsOnlyHealthyBackends(t *testing.T) {
	t.Parallel()
	r := newRig(t, lbtest.HAProxy(t), func(cfg *config.Target) {
		cfg.HAProxy.Backends[0].Options = "check inter 1h"
		cfg.HAProxy.Backends[0].Probation = false
	})
	backup := listen(t, "c", "127.0.0.1:0").server()
	backup.Backup = true
	r.must(pools(listen(t, "a", "127.0.0.1:0").server(), listen(t, "b", "127.0.0.1:0").server(), backup))

	for _, step := range []struct {
		health  map[string]string // set by hand
		down    string
		skipped bool
	}{
		{skipped: true},
		{health: map[string]string{"b": "down"}, down: "b"},
		{health: map[string]string{"b": "up", "c": "down"}, down: "c"},
		{health: map[string]string{"c": "up"}},
		{skipped: true},
		{health: map[string]string{"c": "down"}, down: "c"},
	} {
		// The checks of b and c begin after minutes, so they do not undo this.
		for name, health := range step.health {
			r.by(cli.On("set server", cli.Ref{Backend: "web", Server: name}, "health", health))
		}
		actual, err := r.a.ReadPart(t.Context(), adapter.Part{Unhealthy: true})
		if err != nil {
			t.Fatal(err)
		}

		down := ""
		for _, s := range actual.Servers {
			if s.Health == adapter.Down {
				down += s.Name
			}
		}
		if down != step.down || actual.Skipped["web"] != step.skipped {
			t.Fatalf("after %v: %q is down, and skipped is %t", step.health, down, actual.Skipped["web"])
		}
	}
}
