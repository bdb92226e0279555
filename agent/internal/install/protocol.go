package install

import "github.com/gossip/gossip/agent/api"

// The messages on the socket of a service. Each is one line of JSON.

// maxMessage limits each message, in bytes.
const maxMessage = 16 << 10

// Purpose is why a release is installed.
type Purpose string

// The values of Purpose. Outside a deploy it is "".
const (
	ForDeploy   Purpose = "deploy"
	ForRestart  Purpose = "restart"
	ForRepair   Purpose = "repair"
	ForUndo     Purpose = "undo"
	ForRollback Purpose = "rollback" // of the deploy with the same Order.Rollout
)

// The variables in which the handler gets the fields of its Order.
const (
	EnvPurpose = "GOSSIP_DEPLOY_PURPOSE"
	EnvRollout = "GOSSIP_DEPLOY_ID"
)

// Order asks for an install.
type Order struct {
	Release string  `json:"release"`
	Purpose Purpose `json:"purpose,omitempty"`
	Rollout string  `json:"rollout,omitempty"` // the ID of the deploy
}

// request is the first message of a client. The installer of 0.5.0 refuses those without a release.
type request struct {
	Order
	// Watch asks for a Report at once, and after each change.
	Watch bool `json:"watch,omitempty"`
	// Log asks for the end of the log of what the deploy Order.Rollout has installed.
	Log bool `json:"log,omitempty"`
}

type answer struct {
	Error string `json:"error"`
	Log   string `json:"log,omitempty"`
}

// Report is what the installer knows about a service now.
type Report struct {
	// Order is that of the last install. It is zero unless that has succeeded, and so also during one.
	Order Order `json:"order"`
	// Warnings are those of that install, as clauses. They have no output of programs.
	Warnings []string `json:"warnings,omitempty"`
	// Observed is nil without an Order, and for a program without a unit.
	Observed *api.Observation `json:"observed,omitempty"`
	// Settling means that a worker has not yet run for 30 s since the install, or since its last crash.
	Settling bool `json:"settling,omitempty"`
}
