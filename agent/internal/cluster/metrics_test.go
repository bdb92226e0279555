package cluster

import (
	"testing"
	"time"
)

func TestMetricNames(t *testing.T) {
	t.Parallel()
	var names metricNames
	now := time.Now()
	for want, name := range map[string]string{"b_c": "b\nc", "d_[1m": "d\x1b[1m", "_": "\xff", "a b:c_d_": "a b:c|d\n"} {
		if got, ok := names.pass(name, now); got != want || !ok {
			t.Errorf("%q: got %q, %v, want %q", name, got, ok, want)
		}
	}
	fill := func(now time.Time) (passed int) {
		for i := range maxMetricNames + 7 {
			if _, ok := names.pass(string(rune('一'+i)), now); ok {
				passed++
			}
		}
		return passed
	}
	now = now.Add(metricPeriod)
	if first, again := fill(now), fill(now); first != maxMetricNames || again != maxMetricNames {
		t.Errorf("%d names pass, then %d, want %d: known ones still count", first, again, maxMetricNames)
	}
	if n := fill(now.Add(metricPeriod)); n != maxMetricNames {
		t.Errorf("%d names pass in the next period, want %d", n, maxMetricNames)
	}
}
