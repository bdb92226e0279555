//go:build linux

package bench

import (
	"testing"
	"time"
)

func TestRestIsNoCostOfRequests(t *testing.T) {
	t.Parallel()
	rest := cpuUsage{cpu: time.Second, period: 8 * time.Second}
	for _, busy := range []cpuUsage{{1500 * time.Millisecond, 4 * time.Second}, {3 * time.Second, 16 * time.Second}} {
		if got := busy.beyond(rest); got != time.Second {
			t.Errorf("%+v: got %v, want 1s", busy, got)
		}
	}
}
