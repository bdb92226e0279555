package registry

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/service"
)

func TestFailuresDuringALeaseAreNotFlapping(t *testing.T) {
	t.Parallel()
	for _, leased := range []bool{true, false} {
		r := newRig(t, "")
		r.cfg.FlapHalfLife = time.Minute
		if err := r.Register(web("w", "c"), false); err != nil {
			t.Fatal(err)
		}
		for range 6 {
			r.result("c", service.Passing)
			if !leased {
				r.result("c", service.Critical)
				continue
			}
			l, _ := r.Lease([]string{"w"})
			r.result("c", service.Critical)
			l.Release()
		}
		if got := r.Services()[0].Instance.Flapping; got == leased {
			t.Errorf("leased %v: flapping is %v", leased, got)
		}
	}
}

func TestRestartForgetsALeaseAndItsResults(t *testing.T) {
	t.Parallel()
	r := newRig(t, filepath.Join(t.TempDir(), "services.json"))
	if err := r.Register(web("w", "c"), false); err != nil {
		t.Fatal(err)
	}
	r.result("c", service.Passing)
	l, _ := r.Lease([]string{"w"})
	l.Drain(true)
	r.Stop()
	got := newRig(t, r.path, r.Services()[0].Instance).published
	if strings.Contains(got, "drain") || !strings.Contains(got, "critical") {
		t.Errorf("published %q", got)
	}
}

func TestLeaseUndampsOnlyItsServices(t *testing.T) {
	t.Parallel()
	r := newRig(t, "")
	r.cfg.FlapHalfLife = time.Minute
	for _, id := range []string{"a", "b"} {
		if err := r.Register(web(id, id+"c"), false); err != nil {
			t.Fatal(err)
		}
		for range 6 {
			r.result(id+"c", service.Critical)
			r.result(id+"c", service.Passing)
		}
	}
	l, _ := r.Lease([]string{"a"})
	l.Undamp()
	for _, s := range r.Services() {
		if s.Instance.Flapping != (s.ID == "b") {
			t.Errorf("%s: flapping is %v", s.ID, s.Instance.Flapping)
		}
	}
}

func TestOnlyTheDrainOfAnUpdateIsUpdating(t *testing.T) {
	t.Parallel()
	r := newRig(t, "")
	expect := func(when string, want bool) {
		t.Helper()
		for _, s := range r.Services() {
			if s.Instance.Updating != want {
				t.Errorf("%s: %+v", when, s.Instance)
			}
		}
	}
	if err := r.Register(web("w", "c"), false); err != nil {
		t.Fatal(err)
	}
	r.result("c", service.Critical)
	l, _ := r.Lease([]string{"w"})
	l.Drain(true)
	expect("critical before", false)
	l.Drain(false)
	r.result("c", service.Passing)
	expect("not drained", false)
	l.Drain(true)
	expect("drained", true)
	r.result("c", service.Critical)
	expect("during the restart", true)
	if err := r.Register(web("new", "d"), false); err != nil {
		t.Fatal(err)
	}
	expect("with a new ID", true)
	if err := r.Drain("", true); err != nil {
		t.Fatal(err)
	}
	expect("drained by an operator", false)

	l.Release()
	r.result("c", service.Passing)
	if err := r.Drain("", false); err != nil {
		t.Fatal(err)
	}
	l, _ = r.Lease([]string{"w"})
	l.ForOperator()
	l.Drain(true)
	expect("while an operator waits for a drain", false)
}

func TestShutdownIsNeitherAnUpdateNorAnOperator(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		before       func(*rig) error
		shuttingDown bool
	}{
		"passing":      {func(*rig) error { return nil }, true},
		"critical":     {func(r *rig) error { r.result("c", service.Critical); return nil }, true},
		"drained":      {func(r *rig) error { return r.Drain("w", true) }, false},
		"node drained": {func(r *rig) error { return r.Drain("", true) }, false},
		"in an update": {func(r *rig) error {
			l, err := r.Lease([]string{"w"})
			l.Drain(true)
			return err
		}, true},
	} {
		r := newRig(t, "")
		if err := r.Register(web("w", "c"), false); err != nil {
			t.Fatal(err)
		}
		r.result("c", service.Passing)
		if err := tt.before(r); err != nil {
			t.Fatal(err)
		}

		r.DrainUntilExit([]string{"w"})
		if i := r.Services()[0].Instance; !i.Drain || i.Updating || i.ShuttingDown != tt.shuttingDown {
			t.Errorf("%s: got %+v", name, i)
		}
	}
}
