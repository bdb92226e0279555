package decide

import (
	"strings"
	"time"
)

// Values of api.Rollout.Code. Programs depend on them, so they never change. A wait that becomes a
// pause keeps its code.
const (
	codeWatch        = "watch"
	codeNoAnswer     = "no-answer"
	codeOtherRollout = "other-rollout"
	codeTrafficAway  = "traffic-away"
	codeLastInstance = "last-instance"
	codeLeft         = "members-left"
	codeBystanders   = "other-services"
	codeBroken       = "members-broken"
	codeFailed       = "members-failed"
	codeNoMembers    = "no-members"
	codeFrozen       = "frozen"
	codeStableFails  = "rollback-failed"
	codeOperator     = "operator"
	codeNoDriver     = "no-driver"

	codeMigrationEnded = "migration-ended"

	// CodeSmoke is also the code of a member that runs its smoke test.
	CodeSmoke = "smoke-test"
)

// holdCode returns the code of a pause for a hold. A hold without a member or service is its own code.
func holdCode(hold string) string {
	kind, _, _ := strings.Cut(hold, ":")
	switch kind + ":" {
	case HoldLast:
		return codeLastInstance
	case holdLeft:
		return codeLeft
	case holdBystander:
		return codeBystanders
	case holdBroken:
		return codeBroken
	}
	return hold
}

// Wait replaces what the rollout waits for. Empty arguments end the wait.
func (p *Progress) Wait(code, reason string) {
	p.WaitsCode = code
	p.Waits = reason
	p.WaitsFor = ""
	p.WatchEnds = time.Time{}
}

func (s *step) wait(code, reason string) { s.Decision.Progress.Wait(code, reason) }
