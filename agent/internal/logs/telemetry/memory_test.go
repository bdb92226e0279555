package telemetry

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-metrics"
)

func TestDump(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var s memorySink
		for _, value := range []float32{1, 3} {
			s.SetGaugeWithLabels([]string{"a", "depth"}, value, []metrics.Label{{Name: "state", Value: "x: y"}})
			s.IncrCounterWithLabels([]string{"a", "b c"}, 1, nil)
			s.AddSampleWithLabels([]string{"a", "b c"}, value, nil)
		}
		want := strings.ReplaceAll(`[NOW][C] 'a.b_c': Count: 2 Sum: 2.000 LastUpdated: NOW
[NOW][G] 'a.depth.x__y': 3.000
[NOW][S] 'a.b_c': Count: 2 Min: 1.000 Mean: 2.000 Max: 3.000 Stddev: 1.414 Sum: 4.000 LastUpdated: NOW
`, "NOW", time.Now().String())
		for age := time.Duration(0); age <= retain; age += bucket {
			want := want
			if age == 0 || age == retain { // not completed, or too old
				want = ""
			}
			if got := string(s.dump()); got != want {
				t.Errorf("after %v: got %q, want %q", age, got, want)
			}
			time.Sleep(bucket)
		}
	})
}

// AllocsPerRun does not work in parallel tests.
func TestKnownMetricDoesNotAllocate(t *testing.T) {
	var s memorySink
	if n := testing.AllocsPerRun(100, func() { s.AddSampleWithLabels([]string{"serf", "msgs"}, 1, nil) }); n > 0 {
		t.Errorf("%v allocations for a value", n)
	}
}
