package pipeline

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestMap(t *testing.T) {
	t.Parallel()
	items := make([]int, 3*window)
	for n := range items {
		items[n] = n
	}
	errRefused := errors.New("refused")

	for name, tt := range map[string]struct {
		err   error
		calls int64
		takes time.Duration
	}{
		"all succeed": {nil, 3 * window, 3 * time.Second},
		"all fail":    {errRefused, window, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			var calls atomic.Int64
			got, err := Map(items, func(n int) (int, error) {
				calls.Add(1)
				time.Sleep(time.Second)
				return n, tt.err
			})
			if !errors.Is(err, tt.err) || calls.Load() != tt.calls || time.Since(start) != tt.takes {
				t.Errorf("%s: got %v after %d calls and %v", name, err, calls.Load(), time.Since(start))
			}
			if err == nil && !slices.Equal(got, items) {
				t.Errorf("%s: got %v", name, got)
			}
		})
	}
}
