package decide

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/gossip/gossip/lbsync/internal/config"
)

func TestDebounce(t *testing.T) {
	t.Parallel()
	waits := config.Wait{Add: 300 * time.Millisecond, Leave: 100 * time.Millisecond, Fail: time.Second, Max: 2 * time.Second}
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	const none = -1
	type step struct {
		at      int // ms
		pending [changeKinds]string
		due     int // ms, or none
	}
	tests := []struct {
		name  string
		steps []step
	}{
		{"nothing pending", []step{{0, [changeKinds]string{}, none}}},
		{"one addition", []step{{0, [changeKinds]string{"a", "", ""}, 300}, {250, [changeKinds]string{"a", "", ""}, 300}}},
		{"a further addition starts the wait again", []step{{0, [changeKinds]string{"a", "", ""}, 300}, {200, [changeKinds]string{"ab", "", ""}, 500}}},
		{"but not past the maximum", []step{{0, [changeKinds]string{"a", "", ""}, 300}, {1900, [changeKinds]string{"b", "", ""}, 2000}}},
		{"a leave is quicker than a failure", []step{{0, [changeKinds]string{"", "", "a"}, 1000}, {500, [changeKinds]string{"", "b", "a"}, 600}}},
		{"a change that returns beside another waits anew", []step{
			{0, [changeKinds]string{"a", "", "b"}, 300},
			{100, [changeKinds]string{"", "", "b"}, 1000},
			{200, [changeKinds]string{"a", "", "b"}, 500},
		}},
		{"the maximum starts again after all changes went away", []step{
			{0, [changeKinds]string{"a", "", ""}, 300},
			{100, [changeKinds]string{}, none},
			{1900, [changeKinds]string{"a", "", ""}, 2200},
		}},
		{"what went away no longer waits", []step{{0, [changeKinds]string{"", "", "a"}, 1000}, {500, [changeKinds]string{}, none}, {900, [changeKinds]string{"", "", "a"}, 1900}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			var g debounce
			for i, s := range tt.steps {
				due, ok := g.due(start.Add(time.Duration(s.at)*time.Millisecond), waits, s.pending)
				got := none
				if ok {
					got = int(due.Sub(start).Milliseconds())
				}
				if got != s.due {
					t.Errorf("step %d: due at %d ms, want %d", i, got, s.due)
				}
			}
		})
	}
}

// TestNoStarvation: changes are applied within the maximum wait, however many follow.
func TestNoStarvation(t *testing.T) {
	t.Parallel()
	waits := config.Wait{Add: 300 * time.Millisecond, Max: 2 * time.Second}
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	var g debounce
	applied := now
	for i := range 1000 {
		now = now.Add(10 * time.Millisecond)
		due, _ := g.due(now, waits, [changeKinds]string{string(rune('a' + i%20))})
		if !now.Before(due) {
			g.reset()
			applied = now
		}
		if now.Sub(applied) > 2100*time.Millisecond {
			t.Fatalf("waits for %v", now.Sub(applied))
		}
	}
}

// TestQuiescence compares debounce with the rule of consul-template: the first change starts a
// timer and sets a deadline. Each further change restarts the timer, at most until the deadline.
func TestQuiescence(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		wait := time.Duration(1+r.IntN(500)) * time.Millisecond
		limit := wait + time.Duration(r.IntN(2000))*time.Millisecond
		now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
		var g debounce
		var timer, deadline time.Time
		pending := ""
		next := now
		for range 500 {
			if now.Equal(next) { // a change
				pending += "x"
				if deadline.IsZero() {
					deadline = now.Add(limit)
				}
				timer = now.Add(min(wait, deadline.Sub(now)))
				next = now.Add(time.Duration(1+r.IntN(2*int(wait/time.Millisecond))) * time.Millisecond)
			}
			due, waits := g.due(now, config.Wait{Add: wait, Max: limit}, [changeKinds]string{pending})
			if waits != (pending != "") || waits && !due.Equal(timer) {
				t.Fatalf("wait %v, max %v: due %v, want %v", wait, limit, due, timer)
			}
			if waits && !now.Before(due) { // both fire
				g.reset()
				pending, timer, deadline = "", time.Time{}, time.Time{}
			}
			if now = next; !timer.IsZero() && timer.Before(next) {
				now = timer
			}
		}
	}
}

func TestUpdateLengthensNoWait(t *testing.T) {
	t.Parallel()
	short := config.Wait{Add: time.Millisecond, Leave: time.Millisecond, Fail: time.Second, Max: time.Second}
	if got := shorten(short, true); got != short {
		t.Errorf("got %+v", got)
	}
}
