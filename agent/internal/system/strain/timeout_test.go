package strain

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestTimeoutCountsOnlyTheTimeThatTheProcessRuns(t *testing.T) {
	const limit, pause = 8 * time.Second, time.Minute
	for name, tt := range map[string]struct {
		late func(timer int) bool
		want time.Duration
	}{
		"punctual":           {func(int) bool { return false }, limit},
		"pause at the start": {func(n int) bool { return n == 1 }, limit + time.Second + pause},
		"pause at the end":   {func(n int) bool { return n == parts }, limit + time.Second + pause},
		"always late":        {func(int) bool { return true }, 2*limit + (parts+MaxSlowdown)*pause},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, timers := time.Now(), 0
			countDown(limit, func(d time.Duration) bool {
				if timers++; tt.late(timers) {
					d += pause
				}
				time.Sleep(d)
				return true
			})
			if got := time.Since(began).Round(time.Millisecond); got != tt.want {
				t.Errorf("%s: the time is up after %v, want %v", name, got, tt.want)
			}
		})
	}
}
