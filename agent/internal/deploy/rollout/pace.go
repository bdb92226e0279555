package rollout

import (
	"math/rand/v2"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/rollout/decide"
)

// Each record goes to all agents. So the more members change at once, the fewer records each of them
// may cause.

// reportDelay is how long a phase or a wait that only informs operators lasts before it is reported.
func reportDelay(plan *decide.Plan) time.Duration {
	const (
		perMember = 50 * time.Millisecond
		least     = 300 * time.Millisecond
		most      = 3 * time.Second
	)
	return min(max(time.Duration(plan.Limit)*perMember, least), most)
}

// finalReportDelay is how long a member waits with its last report after a promotion, which all
// members see at the same time. The member begins no other rollout of the key meanwhile.
func finalReportDelay(plan *decide.Plan) time.Duration {
	const (
		atOnce    = 10 // so many members need no delay
		perMember = 25 * time.Millisecond
		most      = 5 * time.Second
	)
	if len(plan.Members) <= atOnce {
		return 0
	}
	longest := min(time.Duration(len(plan.Members)-atOnce)*perMember, most)
	return longest - rand.N(longest*3/4) // first, all agents fetch the result
}

// decisionPause is the minimum time until the next decision of a driver. Members that finish meanwhile
// share one record and one confirmation.
func decisionPause(p decide.Progress) time.Duration {
	const (
		perMember = 10 * time.Millisecond
		most      = 500 * time.Millisecond
	)
	further := max(len(p.Admit)+len(p.Return)-1, 0) // members that change, beyond the first
	return min(time.Duration(further)*perMember, most)
}
