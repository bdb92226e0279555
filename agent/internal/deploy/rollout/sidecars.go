package rollout

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
)

// excuseEarlyCrashes returns the observation of a report, in which a container that may wait for the
// application counts as starting, not as crashing. An exporter often exits until the application
// listens. So only a start after the checks have passed can fail the member.
//
// began is the beginning of the member's phase. The excuse ends after the timeout.
func (w *member) excuseEarlyCrashes(report protocol.Report, r decide.Report, began time.Time) *api.Observation {
	checksPassed := r.Phase == api.PhaseUpdated
	overdue := checksPassed && time.Since(began) >= w.plan.Timeout()
	if report.Observed == nil || overdue {
		return report.Observed
	}

	seen := *report.Observed
	seen.Differences = slices.Clone(seen.Differences)
	for i, d := range seen.Differences {
		failedStart, mayWait := report.FailedStarts[d.Part]
		early := mayWait && (!checksPassed || failedStart.Before(began))
		wasDown := r.Parts != nil && slices.Contains(r.Parts.Down, d.Part) // tolerated without a wait
		if d.Code == api.DifferenceCrashing && early && !wasDown {
			seen.Differences[i].Code = api.DifferenceStarting
			seen.Differences[i].Text = "the container of " + d.Part + " has crashed before the checks passed"
		}
	}
	return &seen
}
