package haproxy

import (
	"os"
	"testing"
	"time"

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

// applyChanges makes a pass that reads only what the adapter takes for changed, and returns that read.
func (r *rig) applyChanges(p adapter.Pools) adapter.Actual {
	r.t.Helper()
	if _, err := r.a.Render(p); err != nil {
		r.t.Fatal(err)
	}
	actual, err := r.a.ReadPart(r.t.Context(), adapter.Part{})
	if err != nil {
		r.t.Fatal(err)
	}
	if err := r.a.Apply(r.t.Context(), r.a.Plan(p, actual).Commands, func(adapter.Command, error) {}); err != nil {
		r.t.Fatal(err)
	}
	return actual
}

// rigInSync returns a rig whose backend has no checks, and is skipped by the next partial read.
func rigInSync(t *testing.T, p adapter.Pools) *rig {
	t.Helper()
	r := newRig(t, lbtest.HAProxy(t), func(cfg *config.Target) {
		cfg.HAProxy.Backends[0].Options = ""
		cfg.HAProxy.Backends[0].Probation = false
	})
	r.must(p)
	if !r.applyChanges(p).Skipped["web"] {
		t.Fatal("a backend that is in sync was read")
	}
	return r
}

// The backend again has the text with which it was last in sync, but the server is in maintenance.
func TestServerReturnsDuringItsRemoval(t *testing.T) {
	t.Parallel()
	app := listen(t, "a", "127.0.0.1:0")
	r := rigInSync(t, pools(app.server()))
	r.slow(time.Minute)
	r.eventually("the session has not begun", func() bool { return app.requests.Load() > 0 })

	r.applyChanges(pools())
	if s := r.read()["a"]; !s.Out {
		t.Fatalf("after the removal: %+v", s)
	}

	r.applyChanges(pools(app.server()))
	if s := r.read()["a"]; s.Out || r.get() != "a" {
		t.Errorf("after the return: %+v", s)
	}
}

func TestNewProcessIsReadCompletely(t *testing.T) {
	t.Parallel()
	p := pools(serverAt("a", "127.0.0.1:1"))
	r := rigInSync(t, p)
	old := r.a.learned.instance

	// Only the new worker has the server b. A read by the adapter would hide the rule.
	lbtest.Write(t, r.b.Dir, "web.cfg", "backend web\n    server b 127.0.0.1:2\n")
	if err := Reload(t.Context(), r.b.Socket); err != nil {
		t.Fatal(err)
	}
	r.eventually("the old worker still runs", func() bool {
		procs, err := processes(t.Context(), r.b.Socket)
		return err == nil && len(procs.Old) == 0
	})

	got := r.applyChanges(p)
	if got.Instance == old || got.Skipped["web"] || len(got.Servers) != 1 || got.Servers[0].Name != "b" {
		t.Errorf("process %s after %s has %+v; skipped are %v", got.Instance, old, got.Servers, got.Skipped)
	}
}

func TestEachChangeOfItsDefinitionReadsABackend(t *testing.T) {
	t.Parallel()
	p := pools(serverAt("a", "127.0.0.1:1"))
	r := rigInSync(t, p)
	main, err := os.ReadFile(r.b.Main)
	if err != nil {
		t.Fatal(err)
	}

	edit(t, r.b.Main, string(main))
	if r.applyChanges(p).Skipped["web"] {
		t.Error("it was skipped after an edit of the main file")
	}

	moved := pools(serverAt("a", "127.0.0.1:2"))
	if r.applyChanges(moved).Skipped["web"] {
		t.Error("it was skipped after a change of its server")
	}
	r.applyChanges(moved) // finds it in sync
	if got := r.applyChanges(moved); !got.Skipped["web"] || got.Servers[0].Port != 2 {
		t.Errorf("afterwards, it has %+v; skipped are %v", got.Servers, got.Skipped)
	}
}

// Rates, error shares and metrics come from these reads, so only a backend without requests may be
// left out.
func TestProbeSkipsOnlyIdleBackends(t *testing.T) {
	t.Parallel()
	app := listen(t, "a", "127.0.0.1:0")
	r := rigInSync(t, pools(app.server()))
	probe := func() (read bool, server adapter.ActualServer) {
		t.Helper()
		actual, err := r.a.ReadPart(t.Context(), adapter.Part{Unhealthy: true, Others: true, SkipIdle: true})
		if err != nil || actual.Skipped["web"] != actual.Idle["web"] {
			t.Fatalf("skipped are %v, idle are %v, and the error is %v", actual.Skipped, actual.Idle, err)
		}
		return !actual.Skipped["web"], actual.Servers[0]
	}

	if read, _ := probe(); !read {
		t.Error("the first probe has read nothing")
	}
	if read, _ := probe(); read {
		t.Error("an idle backend was read")
	}

	for n := range int64(2) {
		r.get()
		if read, s := probe(); !read || s.Counters.Assigned != n+1 {
			t.Errorf("after request %d, read is %t, and the counters are %+v", n+1, read, s.Counters)
		}
	}
	r.eventually("the backend is still read after its last request", func() bool {
		read, s := probe()
		return !read && s.Counters.Answered == 2
	})

	r.slow(time.Minute)
	r.eventually("the session has not begun", func() bool { return app.requests.Load() > 2 })
	for range 2 {
		if read, s := probe(); !read || s.InFlight != 1 {
			t.Errorf("during a request, read is %t, with %d sessions", read, s.InFlight)
		}
	}
}
