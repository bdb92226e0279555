// Package protocol has the messages between the agent and the installer of a service, and their
// client. Each message is one line of JSON on the socket of that service.
package protocol

import (
	"encoding/json"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
)

// MaxMessage limits each message of the installer, in bytes.
const MaxMessage = 16 << 10

// MaxCall limits a Call, in bytes. It has room for a release with files, in base64.
const MaxCall = MaxMessage + bundle.MaxValue*4/3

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
	EnvPurpose   = "GOSSIP_DEPLOY_PURPOSE"
	EnvRollout   = "GOSSIP_DEPLOY_ID"
	EnvForce     = "GOSSIP_DEPLOY_FORCE"      // "true" or "false"
	EnvTimeout   = "GOSSIP_DEPLOY_TIMEOUT"    // such as "2m0s"
	EnvAfterUndo = "GOSSIP_DEPLOY_AFTER_UNDO" // "true", or not set
	EnvBuilds    = "GOSSIP_DEPLOY_BUILDS"
	EnvAlone     = "GOSSIP_DEPLOY_ALONE" // "true" or "false"
)

// Order asks for an install.
type Order struct {
	Release string  `json:"release"`
	Purpose Purpose `json:"purpose,omitempty"`
	Rollout string  `json:"rollout,omitempty"` // the ID of the deploy
	Files   string  `json:"files,omitempty"`   // see bundle.ID
	Force   bool    `json:"force,omitempty"`   // that of the deploy
	// Timeout is that of the deploy. A new container has so long to pass its HEALTHCHECK.
	Timeout time.Duration `json:"timeout,omitempty"`
	// AfterUndo means that an undo has made the release the stable one.
	AfterUndo bool `json:"after_undo,omitempty"`

	// Builds are those that the deploy of the release has tested. Alone means that no other host serves,
	// so that another build is better than none. The installer neither stores nor reports these two.
	Builds Builds `json:"builds,omitempty"`
	Alone  bool   `json:"alone,omitempty"`
}

// Call is the first message of a client.
type Call struct {
	Order
	// Value is a release with files. Order then names no release.
	Value []byte `json:"value,omitempty"`
	// Watch asks for a Report at once, and after each change.
	Watch bool `json:"watch,omitempty"`
	// Log asks for the end of the log of what the deploy Order.Rollout has installed.
	Log bool `json:"log,omitempty"`
	// Download asks only for the images of an order.
	Download *Call `json:"download,omitempty"`
	// CompareTag asks whether this tag still names the images with which it was installed.
	CompareTag string `json:"compare_tag,omitempty"`
}

// Answer ends each Call but a watch.
type Answer struct {
	Error        string `json:"error"`
	Log          string `json:"log,omitempty"`
	Encrypted    bool   `json:"encrypted,omitempty"`     // see api.DeployLog
	LogFile      string `json:"log_file,omitempty"`      // api.DeployLog.File
	MissingImage bool   `json:"missing_image,omitempty"` // Error is a MissingImageError
	Refused      bool   `json:"refused,omitempty"`       // Error is a RefusedError
	TagMoved     bool   `json:"tag_moved,omitempty"`     // the answer to Call.CompareTag
}

// Report is what the installer knows about a service now.
type Report struct {
	// Order is that of the last install. It is zero unless that has succeeded, and so also during one.
	Order Order `json:"order"`
	// Warnings are those of that install, as clauses. They have no output of programs.
	Warnings []string `json:"warnings,omitempty"`
	// Overridden has the guards that -force has overridden in the deploy Order.Rollout. They stay
	// after its rollback.
	Overridden force.Set `json:"overridden,omitempty"`
	// Observed is nil for a program without a unit. Without an Order, it is nil or "not known".
	Observed *api.Observation `json:"observed,omitempty"`
	// Actions and Drift are as in api.InstallStatus.
	Actions []api.ServiceAction `json:"actions,omitempty"`
	Drift   []api.Drift         `json:"drift,omitempty"`
	// Digests are those of the last install. They are nil without Compose, and after an install by 0.11.0.
	Digests Digests `json:"digests,omitempty"`
	// Settling means that a worker has not yet run for 30 s since the install, or since its last crash.
	Settling bool `json:"settling,omitempty"`
	// FailedStarts has the containers that have crashed, but may only wait for the application. The
	// time is the beginning of the last such run.
	FailedStarts map[string]time.Time `json:"failed_starts,omitempty"`
	// Wait is set only without an Order. It outlasts an install that was stopped.
	Wait Wait `json:"wait,omitzero"`
	// Accepts is as in api.DeployHost, also without an Order.
	Accepts *api.Acceptance `json:"accepts,omitempty"`
}

// Wait is what an install waits for.
type Wait struct {
	Code string `json:"code"`
	Text string `json:"text"` // a clause
}

// The values of Wait.Code. They are also those of api.RolloutMember.Code.
const (
	WaitMigration = "migration"  // a one-shot runs, and so do the old containers
	WaitGrace     = "stop-grace" // an old container finishes its work
	WaitStart     = "starting"   // a new container has not passed its HEALTHCHECK
)

func encode(message any) []byte {
	line, _ := json.Marshal(message) // no message has a type that can fail
	return append(line, '\n')
}

// Line encodes the answer within MaxMessage. It keeps as much of the beginning of an error, and of
// the end of a log, as fits.
func (a Answer) Line() []byte {
	for len(encode(a)) > MaxMessage {
		a.Error = a.Error[:len(a.Error)*3/4]
		a.Log = a.Log[len(a.Log)/4:]
	}
	return encode(a)
}

// Line encodes the report. If that exceeds MaxMessage, it shortens the lists. The worst differences
// come first, so they stay.
func (r Report) Line() []byte {
	var o api.Observation
	if r.Observed != nil {
		// Shorten a copy, not the observation of the caller.
		o = *r.Observed
		r.Observed = &o
	}

	const share = MaxMessage / 6
	if len(encode(r)) > MaxMessage {
		r.Warnings = fitting(r.Warnings, share)
		o.Parts = fitting(o.Parts, share)
		o.Differences = fitting(o.Differences, share)
		r.Actions = fitting(r.Actions, share)
		r.Drift = fitting(r.Drift, share)
		r.FailedStarts = nil // then each crash counts
	}
	if len(encode(r)) > MaxMessage {
		r.Digests = nil
	}
	return encode(r)
}

// fitting returns the first items of a list that fit into a number of bytes.
func fitting[T any](list []T, room int) []T {
	for i, item := range list {
		room -= len(encode(item))
		if room < 0 {
			return list[:i]
		}
	}
	return list
}

// ID identifies the release of the order.
func (o Order) ID() bundle.ID { return bundle.ID{Tag: o.Release, Files: o.Files} }

// Withdraws reports whether the order is the rollback of the first release.
func (o Order) Withdraws() bool { return o.Purpose == ForRollback && o.Release == "" }

// MissingImageError means that a host lacks an image of a release, and cannot pull it.
type MissingImageError string

func (e MissingImageError) Error() string { return string(e) }

// RefusedError means that a host installs a release only with -force. It has no secrets.
type RefusedError string

func (e RefusedError) Error() string { return string(e) }

// SocketPath returns where the installer of a service listens.
func SocketPath(service string) string { return "/run/gossip-install/" + service }

// WithAges returns a copy in which each age is replaced.
func (r Report) WithAges(replace func(api.Duration) api.Duration) Report {
	if r.Observed != nil {
		r.Observed = new(*r.Observed)
		r.Observed.Differences = slices.Clone(r.Observed.Differences)
		for i, d := range r.Observed.Differences {
			r.Observed.Differences[i].Age = replace(d.Age)
		}
	}
	r.Drift = slices.Clone(r.Drift)
	for i, d := range r.Drift {
		r.Drift[i].Age = replace(d.Age)
	}
	return r
}

// Fingerprint is equal for reports that differ only in their ages.
func (r Report) Fingerprint() []byte {
	return encode(r.WithAges(func(api.Duration) api.Duration { return 0 }))
}
