package guard_test

import (
	"testing"
	"time"

	"github.com/gossip/gossip/agent/x/guard"
)

func TestWindow(t *testing.T) {
	t.Parallel()
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	w := guard.Window{Length: time.Minute, Ratio: 0.34}
	check := func(at time.Duration, size, want int) {
		t.Helper()
		if got := w.Budget(start.Add(at), size); got != want {
			t.Errorf("at %v with %d: got a budget of %d, want %d", at, size, got, want)
		}
	}
	check(0, 10, 4)
	w.Spend(start, 10, 3)
	check(time.Second, 7, 1) // a share of the initial size, not of the current one
	w.Spend(start.Add(time.Second), 7, 1)
	check(59*time.Second, 6, 0)
	check(time.Minute, 6, 3)
	w.Spend(start.Add(time.Minute), 6, 0) // has no effect
	check(time.Hour, 100, 34)

	w.Spend(start.Add(time.Hour), 100, 30)
	again := guard.Window{Length: time.Minute, Ratio: 0.34}
	again.Resume(w.Spent())
	w = again
	check(time.Hour+time.Second, 70, 4)
	check(0, 70, 24) // the clock was set back
	check(time.Hour+time.Minute, 70, 24)

	var none guard.Window
	none.Spend(start, 3, 3)
	if got := none.Budget(start, 3); got != -1 {
		t.Errorf("the zero window limits to %d", got)
	}
}

func TestWindowBeginsWithARemoval(t *testing.T) {
	t.Parallel()
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	first := start.Add(30 * time.Second)
	w := guard.Window{Length: time.Minute, Ratio: 0.5}
	w.Spend(start, 100, 0)
	w.Spend(first, 10, 1)
	w.Spend(first.Add(time.Second), 9, 8) // holds that expire can exceed the budget

	if got, want := w.Spent(), (guard.Spent{Begin: first, Size: 10, Removed: 9}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := w.Ends(); !got.Equal(first.Add(time.Minute)) {
		t.Errorf("the window ends at %v", got)
	}
	if got := w.Budget(first.Add(time.Second), 1); got != 0 {
		t.Errorf("got a budget of %d; a negative one would mean no limit", got)
	}
}

// Three of ten members were removed, and the window allows five.
func TestReturnedMembersRefundTheBudget(t *testing.T) {
	t.Parallel()
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for size, want := range map[int]int{5: 2, 7: 2, 8: 3, 10: 5, 20: 5} {
		w := guard.Window{Length: time.Minute, Ratio: 0.5}
		w.Spend(now, 10, 3)
		w.Refund(size)
		if got := w.Budget(now, size); got != want {
			t.Errorf("with %d members: got a budget of %d, want %d", size, got, want)
		}
	}
}
