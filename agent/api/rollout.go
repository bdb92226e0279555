package api

import "time"

// Commands of rollouts. A rollout changes one entry in waves.
const (
	CommandRolloutStart   = "x-gossip-rollout-start"   // plan a rollout, and start it
	CommandRolloutStatus  = "x-gossip-rollout-status"  // read a rollout, or wait for its next change
	CommandRolloutList    = "x-gossip-rollout-list"    // list running and past rollouts
	CommandRolloutControl = "x-gossip-rollout-control" // pause, resume, approve or abort
	CommandRolloutUndo    = "x-gossip-rollout-undo"    // roll the previous value out
)

// Defaults of RolloutOptions.
const (
	DefaultRolloutWaves          = "1,25%,100%"
	DefaultRolloutMaxUnavailable = "25%"
	DefaultRolloutWatch          = 10 * time.Second
	DefaultRolloutDrain          = time.Second
	DefaultRolloutTimeout        = 2 * time.Minute
)

// The values of RolloutOptions.OnFailure.
const (
	OnFailureRollback = "rollback"
	OnFailurePause    = "pause"
)

// RolloutOptions select the members and set the pace. At least one of Service, Tags and Members is
// required, and a member must match all that are set. Other zero values mean the default.
type RolloutOptions struct {
	// Service is the name of the service that is drained and checked. Without it, all services of a
	// member are.
	Service     string            `json:"service,omitempty"`
	ServiceTags []string          `json:"service_tags,omitempty"` // of the instance; requires Service
	Tags        map[string]string `json:"tags,omitempty"`         // of the member
	Members     []string          `json:"members,omitempty"`      // node names

	// Waves are cumulative numbers or percentages of the members, such as "1,25%,100%".
	Waves string `json:"waves,omitempty"`
	// MaxUnavailable is how many members change at once, such as "2" or "25%". It is at least one.
	MaxUnavailable string `json:"max_unavailable,omitempty"`
	// By is a member tag. The rollout finishes one of its values at a time.
	By string `json:"by,omitempty"`
	// Watch is how long all updated members must stay healthy after each wave.
	Watch *Duration `json:"watch_seconds,omitempty"`
	// Timeout is how long the handlers and checks of one member may take.
	Timeout Duration `json:"timeout_seconds,omitempty"`
	// Drain is how long a drained member waits for clients of DNS and HTTP.
	Drain     *Duration `json:"drain_seconds,omitempty"`
	NoDrain   bool      `json:"no_drain,omitempty"`
	OnFailure string    `json:"on_failure,omitempty"`

	// IgnoreChecks has the IDs or names of checks that are expected to change, such as a role.
	IgnoreChecks []string `json:"ignore_checks,omitempty"`
	// PauseAfter is the wave after whose watch the rollout waits for approval. Resuming gives it.
	PauseAfter int `json:"pause_after,omitempty"`
	// MaxErrors is the share of requests with 5xx or no answer, such as "5%", above which updated members
	// fail, if they also have twice the share of the others. It requires Service. HAProxy counts them.
	// With Service, the default is "5%", except in the undo of a rollout that is no deploy.
	// With "100%", failed requests fail no member, and need not be counted.
	MaxErrors string `json:"max_errors,omitempty"`
	// Force overrides the guards of traffic and data. Rollout.Overridden names those that applied.
	Force bool `json:"force,omitempty"`
	// Deploy applies the stricter rules of "gossip deploy". It requires Service.
	Deploy bool `json:"deploy,omitempty"`
	// Restart makes a deploy install the stable release again on all hosts, and Repair on those that do
	// not run it.
	Restart bool `json:"restart,omitempty"`
	Repair  bool `json:"repair,omitempty"`
}

// RolloutStartRequest starts a rollout. The response is a Rollout. If one with the same value has not
// ended, that is the response.
type RolloutStartRequest struct {
	Key     string         `json:"key"`
	Value   []byte         `json:"value"` // the candidate; in JSON as base64
	Flags   uint64         `json:"flags,omitempty"`
	Options RolloutOptions `json:"options"`
	// If is the version that the stable value must have; 0 means that the key must not exist.
	If *uint64 `json:"if,omitempty"`
	// DryRun changes nothing. The response has the state RolloutPlanned, and no ID.
	DryRun bool `json:"dry_run,omitempty"`
	// SudoUser is added to Rollout.StartedBy if the caller is root.
	SudoUser string `json:"sudo_user,omitempty"`
	// OutageWaited is set by client.Deploy. It lets the agent refuse a deploy during a new outage,
	// and is the time for which the client has repeated the request after such refusals.
	OutageWaited *Duration `json:"outage_waited,omitempty"`
}

// RolloutUndoRequest rolls out the value that a key had before its latest promotion, with the options
// of that rollout except PauseAfter and MaxErrors. The response is a Rollout.
type RolloutUndoRequest struct {
	Key string `json:"key"`
	// ID names that rollout. It is required if a later one was rolled back, or if it is itself an undo.
	ID       string `json:"id,omitempty"`
	Force    bool   `json:"force,omitempty"` // replaces RolloutOptions.Force
	DryRun   bool   `json:"dry_run,omitempty"`
	SudoUser string `json:"sudo_user,omitempty"` // as in RolloutStartRequest
}

// RolloutStatusRequest reads the rollout with an ID, or else the present or latest one of a key. The
// response is a Rollout.
type RolloutStatusRequest struct {
	Key string
	ID  string
	// After is the Revision of the last response. The agent then waits for another one, at most for
	// Wait, up to MaxKVWait.
	After string
	Wait  time.Duration
	// Values asks for Rollout.Values.
	Values bool
}

// RolloutListRequest lists the rollouts of a key, or with an empty key all.
type RolloutListRequest struct {
	Key string
	// Unhandled also asks the hosts, for Rollout.Unhandled.
	Unhandled bool `codec:",omitempty"`
}

// RolloutListResponse has the rollouts without Members, newest first.
type RolloutListResponse struct {
	Rollouts []Rollout `json:"rollouts"`
}

// The values of RolloutControlRequest.Action.
const (
	RolloutPause  = "pause"  // admit no further member
	RolloutResume = "resume" // continue, and try failed members again
	RolloutAbort  = "abort"  // return all members to the stable value

	// RolloutApprove is a resume that is refused unless Rollout.NeedsApproval is set.
	RolloutApprove = "approve"
	// RolloutSkipWatch ends the present watch now. The checks still run once more.
	RolloutSkipWatch = "skip-watch"
	// RolloutRetry tests the cause of a pause that protects traffic again, and accepts nothing. It is refused
	// for other pauses.
	RolloutRetry = "retry"
)

// RolloutControlRequest changes the rollout of a key that has not ended. If its driver is lost, the
// agent that gets the request takes over. The response is a Rollout.
type RolloutControlRequest struct {
	Key    string
	ID     string // optional
	Action string
	// Revision, unless empty, is the Rollout.Revision that the rollout must still have on this agent.
	Revision string `codec:",omitempty"`
	// AwaitMigrations makes an abort roll back each host only when its migration has ended.
	AwaitMigrations bool `codec:",omitempty"`
}

// RolloutState is the state of a rollout.
type RolloutState string

// The values of RolloutState.
const (
	RolloutPlanned     RolloutState = "planned" // by a dry run
	RolloutRunning     RolloutState = "running"
	RolloutPaused      RolloutState = "paused" // by an operator, after a failure, or without a driver
	RolloutRollingBack RolloutState = "rolling-back"
	RolloutPromoted    RolloutState = "promoted"    // the candidate is the stable value
	RolloutRolledBack  RolloutState = "rolled-back" // after a failure or an abort
	RolloutSuperseded  RolloutState = "superseded"  // by a plain write of the key
)

// Ended reports whether the state is final.
func (s RolloutState) Ended() bool {
	return s == RolloutPromoted || s == RolloutRolledBack || s == RolloutSuperseded
}

// Rollout is a rollout as one agent sees it.
type Rollout struct {
	ID    string       `json:"id,omitempty"`
	Key   string       `json:"key"`
	State RolloutState `json:"state"`
	// Reason is why the rollout waits, is paused, or was not promoted.
	Reason   string `json:"reason,omitempty"`
	Revision string `json:"revision,omitempty"` // changes with the other fields
	Driver   string `json:"driver"`             // node name
	// Code names the kind of the wait or pause in Reason, and never changes.
	Code string `json:"code,omitempty"`
	// Blamed is the member whose requests have failed the rollout.
	Blamed string `json:"blamed,omitempty"`
	// Repaired has the members that were critical or failed many requests, and work with the candidate.
	// It is set during a pause, because an abort would break them again.
	Repaired []string `json:"repaired,omitempty"`
	// Health is the state of the service at the start of a deploy or restart. It is empty for other
	// rollouts, and for the first release.
	Health DeployHealth `json:"health,omitempty"`
	// Untested means that too few requests were counted to test the error rate of a wave.
	Untested bool `json:"untested,omitempty"`
	// Uncounted means that no load balancer counted requests at the start, so that more requests would
	// not test the error rate either. It is not set for an undo.
	Uncounted bool `json:"uncounted,omitempty"`
	// FailedShare is the share of requests to the updated members that still failed at the end of the
	// latest watch. It is 0 unless it was above the error limit, and passed because the stable value was
	// not clearly better. From 0.5 on, a deploy keeps its release, but client.Deploy returns an error.
	FailedShare float64 `json:"failed_share,omitempty"`
	// NeedsApproval means that it is paused only because of RolloutOptions.PauseAfter.
	NeedsApproval bool `json:"needs_approval,omitempty"`
	// NoDriver means that it is paused because its driver is lost, and continues if that returns.
	NoDriver bool `json:"no_driver,omitempty"`
	// Undoes is the ID of the rollout whose earlier value this one brings back.
	Undoes string `json:"undoes,omitempty"`
	// Existing means that a start has changed nothing, because this rollout has the same value.
	Existing bool `json:"existing,omitempty"`

	Version       uint64 `json:"version,omitempty"`        // of the candidate, also after its promotion
	StableVersion uint64 `json:"stable_version,omitempty"` // at the start; 0 if the key did not exist
	// Options are those of the request, with the defaults.
	Options        RolloutOptions `json:"options"`
	MaxUnavailable int            `json:"max_unavailable"` // in members

	Wave    int `json:"wave"` // the present one, from 1
	Waves   int `json:"waves"`
	Updated int `json:"updated"` // members that have the candidate and passed
	Total   int `json:"total"`   // members in all waves
	// Unchanged members have passed, but have no handler or template for the key.
	Unchanged int `json:"unchanged,omitempty"`

	Started time.Time `json:"started,omitzero"`
	Ended   time.Time `json:"ended,omitzero"`
	// WatchEnds is set while a wave is watched. The time is that of the driver's clock.
	WatchEnds time.Time `json:"watch_ends,omitzero"`

	// StartedOn is the node name of the agent that got the request. StartedBy is the name of the token
	// or certificate of that request, if it had one.
	StartedOn string `json:"started_on,omitempty"`
	StartedBy string `json:"started_by,omitempty"`
	// Services has the names of the services that the selected members drain and check, sorted.
	Services []string `json:"services,omitempty"`

	// Warnings are about the plan as a whole, the drains of members, and waves whose errors could not
	// be judged. New ones are added while the rollout runs.
	Warnings []string `json:"warnings,omitempty"`
	// Overridden has the guards that RolloutOptions.Force has overridden so far, sorted by name.
	Overridden []OverriddenGuard `json:"overridden,omitempty"`

	// Builds identifies the images with which the hosts have passed a deploy, for the installers of
	// later hosts. Its format may change.
	Builds string `json:"builds,omitempty"`

	// Unhandled has the selected members that serve Options.Service now, but have no handler or template
	// for the key. It is set only for RolloutListRequest.Unhandled, in the last promoted rollout of a
	// key. For the key of a deploy, see DeployHost.State.
	Unhandled []string `json:"unhandled,omitempty"`

	Members []RolloutMember `json:"members,omitempty"` // skipped ones first, then in their order
	Values  *RolloutValues  `json:"values,omitempty"`  // nil if they are no longer kept
}

// RolloutValues are the values before and after a rollout, in JSON as base64.
type RolloutValues struct {
	Stable    []byte `json:"stable"`
	Candidate []byte `json:"candidate"`
}

// RolloutPhase is how far a member is.
type RolloutPhase string

// The values of RolloutPhase.
const (
	PhaseSkipped    RolloutPhase = "skipped" // takes no part; see RolloutMember.Note
	PhaseWaiting    RolloutPhase = "waiting"
	PhaseDraining   RolloutPhase = "draining"
	PhaseApplying   RolloutPhase = "applying"   // its handlers run with the candidate
	PhaseVerifying  RolloutPhase = "verifying"  // it waits for passing checks
	PhaseUndraining RolloutPhase = "undraining" // it waits for the load balancers
	PhaseUpdated    RolloutPhase = "updated"
	PhaseFailed     RolloutPhase = "failed"    // and it still has the candidate
	PhaseUnchanged  RolloutPhase = "unchanged" // it has passed, but nothing ran for the key
	PhaseLeft       RolloutPhase = "left"      // it left or was taken out of traffic, which is no pass

	PhaseReturnDraining RolloutPhase = "return-draining"
	PhaseReturning      RolloutPhase = "returning" // its handlers and checks run with the stable value
	PhaseReturned       RolloutPhase = "returned"
	PhaseReturnFailed   RolloutPhase = "return-failed" // it has the stable value, but is not healthy
	// PhaseWithdrawn replaces PhaseReturned if the key has no stable value. The handlers ran as for a
	// deletion, so the member may still run the candidate.
	PhaseWithdrawn RolloutPhase = "withdrawn"
)

// RolloutMember is one selected member.
type RolloutMember struct {
	Name  string       `json:"name"`
	Wave  int          `json:"wave"` // 0 if it was skipped
	Phase RolloutPhase `json:"phase"`
	// Note is what an operator should know: it is down, runs Serf, has no check,
	// or was critical before.
	Note string `json:"note,omitempty"`
	// Error names the handler or check that failed, with its output.
	Error string `json:"error,omitempty"`
	// Waits is what the member waits for in its phase, and Code names the kind of that wait.
	Waits string `json:"waits,omitempty"`
	Code  string `json:"code,omitempty"`
}
