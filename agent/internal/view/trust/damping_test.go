package trust_test

import (
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
	"github.com/gossip/gossip/agent/service"
)

// flap makes member 1 fail and return.
func (w *world) flap() {
	w.set(1, 1, view.StatusFailed)
	w.pass(5*time.Second, true)
	w.set(1, 1, view.StatusAlive)
}

func TestDamping(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name  string
		flaps int
		every time.Duration // 5 s at least
		out   bool
		back  time.Duration // time from the last return to the end of the suppression, in whole seconds
	}{
		{"once", 1, time.Minute, false, 0},
		{"twice at once", 2, 5 * time.Second, false, 0},
		{"thrice in a minute", 3, 20 * time.Second, true, 170 * time.Second},
		{"thrice, a minute apart", 3, time.Minute, true, 137 * time.Second},
		{"for ever, every two minutes", 50, 2 * time.Minute, false, 0},
		{"for ever, every 90 seconds", 50, 90 * time.Second, true, 156 * time.Second},
		{"for ever, as fast as can be", 500, 5 * time.Second, true, 10 * time.Minute},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(5)
			for i := range tt.flaps {
				if i > 0 {
					w.pass(tt.every-5*time.Second, true)
				}
				w.flap()
			}
			m := w.assess().Marks.Of(name(1))
			if m.Suppressed != tt.out {
				t.Fatalf("got %+v, want suppressed %t", m, tt.out)
			}
			if !tt.out {
				return
			}
			if got := m.Until.Sub(w.now).Truncate(time.Second); got != tt.back || m.Reason != "flapping" {
				t.Errorf("out for %v, want %v: %+v", got, tt.back, m)
			}
			w.pass(m.Until.Sub(w.now)-time.Second, true)
			if !w.assess().Marks.Of(name(1)).Suppressed {
				t.Error("back too early")
			}
			w.pass(2*time.Second, true)
			if w.assess().Marks.Len() != 0 {
				t.Error("not back in time")
			}
		})
	}
}

func TestDampingSparesWhoDoesNotFlap(t *testing.T) {
	t.Parallel()
	t.Run("restarts with a leave", func(t *testing.T) {
		t.Parallel()
		w := newWorld(5)
		for range 20 {
			w.set(1, 1, view.StatusLeaving)
			w.set(1, 1, view.StatusLeft)
			w.pass(time.Second, true)
			w.set(1, 1, view.StatusAlive)
		}
		if m := w.assess().Marks; m.Len() != 0 {
			t.Errorf("got %+v", m)
		}
	})
	t.Run("we flap", func(t *testing.T) {
		t.Parallel()
		w := newWorld(5)
		for range 20 {
			w.pass(quiet, false)
			w.set(1, 4, view.StatusFailed)
			w.pass(time.Second, false)
			w.set(1, 4, view.StatusAlive)
		}
		w.pass(time.Minute, true)
		if m := w.assess().Marks; m.Len() != 0 {
			t.Errorf("got %+v", m)
		}
	})
	t.Run("turned off", func(t *testing.T) {
		t.Parallel()
		w := newWorld(5)
		w.t = trust.New(trust.Config{Quiet: quiet}, name(0))
		for range 20 {
			w.flap()
		}
		if m := w.assess().Marks; m.Len() != 0 {
			t.Errorf("got %+v", m)
		}
	})
}

func TestFailuresWithoutPenalty(t *testing.T) {
	t.Parallel()
	for what, beforeFlap := range map[string]func(*world){
		"overloaded":     func(w *world) { w.t.Health(w.now, 2) },
		"paused":         func(w *world) { w.now = w.now.Add(quiet) },
		"draining":       func(w *world) { w.members[1].Tags = map[string]string{"svc:web": "80,drain"} },
		"in maintenance": func(w *world) { w.members[1].Registered = []service.Instance{{Status: service.Maintenance}} },
		"cleared":        func(w *world) { w.t.Undamp(name(1)) },
	} {
		w := newWorld(5)
		for range 10 {
			beforeFlap(w)
			w.flap()
		}
		if m := w.assess().Marks.Of(name(1)); m.Suppressed {
			t.Errorf("%s: got %+v", what, m)
		}
	}
}

// In each case, member 1 fails and returns three times in a row.
func TestOnlyUnexplainedFailuresAddAPenalty(t *testing.T) {
	t.Parallel()
	for what, tt := range map[string]struct {
		beforeFlap func(*world)
		suppressed bool
	}{
		"one lost probe":          {func(w *world) { w.t.Health(w.now, 1) }, true},
		"an overload just before": {func(w *world) { w.t.Health(w.now, 2); w.pass(quiet, true) }, false},
		"an earlier overload":     {func(w *world) { w.t.Health(w.now, 2); w.pass(2*quiet, true) }, true},
		"an announced leave":      {func(w *world) { w.set(1, 1, view.StatusLeaving) }, false},
		"an isolation that has just ended": {func(w *world) {
			w.pass(quiet, false)
			w.pass(time.Second, true)
		}, false},
	} {
		w := newWorld(5)
		for range 3 {
			tt.beforeFlap(w)
			w.flap()
		}
		if m := w.assess().Marks.Of(name(1)); m.Suppressed != tt.suppressed {
			t.Errorf("%s: got %+v", what, m)
		}
	}
}

func TestUndampEndsASuppressionAtOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(5)
	for range 3 {
		w.flap()
	}
	w.t.Undamp("unknown")
	w.refuse(1, 1) // does not end it either
	if !w.assess().Marks.Of(name(1)).Suppressed {
		t.Fatal("the member is not suppressed")
	}

	w.t.Undamp(name(1))
	if m := w.assess().Marks; m.Len() != 0 {
		t.Errorf("got %+v", m)
	}
}

func TestSuppressionBeginsAboveTheLimitAndLastsUntilReuse(t *testing.T) {
	t.Parallel()
	d := trust.DefaultDamping()
	start := time.Unix(1e9, 0)
	var p trust.Penalty
	p.Add(start, trust.Damping{}) // does not count, because damping is off
	for returns := 1; returns <= 4; returns++ {
		p.Add(start, d)
		if _, _, got := p.Suppressed(start, d); got != (returns > 2) {
			t.Errorf("after %d returns: suppressed is %t", returns, got)
		}
	}

	// A penalty of 4 needs two half-lives to fall to 1.
	end := start.Add(2 * d.HalfLife)
	if _, until, got := p.Suppressed(end, d); got || !until.Equal(end) {
		t.Errorf("at its end: got %t until %v", got, until)
	}
	if _, _, got := p.Suppressed(start, trust.Damping{}); got {
		t.Error("it is suppressed although damping was turned off")
	}

	// One more return extends a suppression, but does not begin a new one after its end.
	extended := p
	extended.Add(end.Add(-time.Second), d)
	if since, _, got := extended.Suppressed(end, d); !got || !since.Equal(start) {
		t.Errorf("after a return in time: got %t since %v", got, since)
	}
	later := end.Add(time.Second)
	p.Add(later, d)
	if _, _, got := p.Suppressed(later, d); got {
		t.Error("one return has begun a new suppression")
	}
}
