// Package outage has what agents and their clients share about a deploy during an outage. It is pure.
//
// A deploy compares its release with the requests from before its start. If a job has just restarted
// the database, these would excuse a release whose pages all fail. So the deploy first waits a little.
// An outage that lasts must not keep its fix away, so the deploy then starts, and reports at its end
// whether the requests still fail.
package outage

import (
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/x/failing"
)

// MaxWait is the time within which a deploy starts despite an outage.
const MaxWait = 30 * time.Second

// ErrNew refuses a start that has api.RolloutStartRequest.OutageWaited. Clients compare its text.
const ErrNew api.ProtocolError = "requests have just begun to fail, which would hide the errors of the release"

// Is reports whether a share of failed requests is an outage: at least half of them.
func Is(failedShare float64) bool { return failedShare >= 0.5 }

// Outlasts reports whether a deploy was promoted, but its service is still in an outage. Such a deploy
// keeps its release, because the one before was no better, but has not succeeded.
func Outlasts(r api.Rollout) bool {
	return failing.AfterPromotion(r) && kind.OfRollout(r).Deploys() && Is(r.FailedShare)
}
