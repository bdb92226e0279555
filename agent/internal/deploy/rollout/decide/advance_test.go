package decide

import (
	"testing"

	"github.com/gossip/gossip/agent/api"
)

// A watch without requests would pass a release that breaks at its first one.
func TestWatchWaitsForTraffic(t *testing.T) {
	t.Parallel()
	for _, awayAtStart := range []bool{false, true} {
		r, cluster := situation(Progress{State: api.RolloutRunning, Wave: 1}, "a=updated")
		r.Plan.Away, cluster.Away = awayAtStart, []string{"web is in us"}
		var d Driver
		if got := settle(&d, &r, &cluster); (got.Progress.Wave == 2) != awayAtStart {
			t.Errorf("away at the start: %t; got %q", awayAtStart, got)
		}
		if got := settle(&d, &r, &cluster).Progress; got.Wave != 2 || len(got.Warnings) != 1 {
			t.Errorf("away at the start: %t; after the timeout, got %+v", awayAtStart, got)
		}
	}
}

func TestSecondCanary(t *testing.T) {
	t.Parallel()
	for members, want := range map[string]string{"a=updated": "running 1, admit b", "a=updated b=updated": "running 2, admit c"} {
		r, cluster := situation(Progress{State: api.RolloutRunning, Wave: 1}, members)
		for name, report := range r.Reports {
			report.Parts = &Parts{Down: []string{"worker"}}
			r.Reports[name] = report
		}
		if got := settle(new(Driver), &r, &cluster).String(); got != want {
			t.Errorf("%s: got %q, want %q", members, got, want)
		}
	}
}
