package api

import (
	"time"

	"github.com/gossip/gossip/agent/x/gate"
)

// CommandGate asks members for the checks of a service and of their node. It is for clients that
// deploy by an event, and judge the result with package gate.
const CommandGate = "x-gossip-gate"

// MaxGateWait is the maximum of GateRequest.Wait.
const MaxGateWait = time.Minute

// GateStep is what a member does before it answers. All steps except GateRead require the permission
// to send events.
type GateStep string

// The values of GateStep.
const (
	GateRead    GateStep = ""
	GateRetry   GateStep = "retry"   // run the checks again that do not pass
	GateChanged GateStep = "changed" // require new results, as gate.Changed does
	GateWatched GateStep = "watched" // require new results, as gate.Watched does

	// GateNote returns a baseline. The member keeps it in memory. Until GateAccept, later baselines
	// excuse no more than this one, so a failed deployment does not excuse the next attempt.
	GateNote   GateStep = "note"
	GateAccept GateStep = "accept" // the member has passed
	GateReject GateStep = "reject" // undo GateAccept: the member has failed later
)

// GateRequest selects members and a service. The response is a GateResponse.
type GateRequest struct {
	Nodes   []string `json:"nodes"`
	Service string   `json:"service"` // its name
	Step    GateStep `json:"step,omitempty"`
	Ignore  []string `json:"ignore,omitempty"` // IDs or names of checks, for GateNote and GateRetry
	// Wait is how long to wait for checks that have no result yet, except for ttl checks.
	Wait time.Duration `json:"wait,omitempty"`
}

// GateResponse has an answer for each node of the request, by name.
type GateResponse struct {
	Members map[string]GateMember `json:"members"`
}

// GateMember is the answer of one member.
type GateMember struct {
	Instances []gate.Instance `json:"instances,omitempty"`
	Baseline  *gate.Baseline  `json:"baseline,omitempty"` // for GateNote
	// Unsupported means that the member runs Serf.
	Unsupported bool `json:"unsupported,omitempty"`
	// Error is why there is no answer. The member may have carried out the step.
	Error string `json:"error,omitempty"`
}
