package reconcile

import (
	"testing"
	"time"

	"golang.org/x/time/rate"
)

func TestStartsDelayTheNextReloadByOneInterval(t *testing.T) {
	t.Parallel()
	w := worker{reloads: rate.NewLimiter(rate.Every(time.Minute), 2)}
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for range 10 {
		now = now.Add(10 * time.Second)
		w.countReload(now)
	}
	if wait := w.reloads.ReserveN(now, 1).DelayFrom(now); wait.Round(time.Millisecond) != time.Minute {
		t.Errorf("the next reload waits for %v", wait)
	}
}
