// Package decide has the rules of rollouts: the plan, the decisions of the driver and of a member,
// and the status. It is pure: records and times go in, records come out.
//
// Each record has one writer, so that no write is lost to a concurrent one. The starter writes the
// Plan once, each driver its own Progress, and each member its own Report. Only the Order of
// operators is shared, and the newest one wins.
//
// A resume overrides only the causes of the pause that the operator's agent shows at that time.
// Each pause names its causes (Holds), and the Order copies them to Overrides. So approving a wave
// does not also accept a dead load balancer.
//
// A failed member stays drained only while its checks are worse: after a short failure of a shared
// database, the first member that has returned would otherwise get all traffic.
package decide

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/protocol"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/kind"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/agent/x/gate"
)

// Plan is the part of a rollout that never changes.
type Plan struct {
	ID      string `json:"id"`
	Key     string `json:"key"`
	Starter string `json:"starter"`
	// Version is that of the candidate. The promoted entry has the same one, so handlers do not run
	// again, and every write after the start wins over the promotion.
	Version uint64 `json:"version"`
	// Base is the version of the key at the start, or of its tombstone.
	Base     uint64             `json:"base,omitempty"`
	Created  uint64             `json:"created,omitempty"` // of the key; 0 if it does not exist
	Flags    uint64             `json:"flags,omitempty"`
	Started  time.Time          `json:"started"`
	Options  api.RolloutOptions `json:"options"`
	Limit    int                `json:"limit"` // of members that are out at once
	Waves    int                `json:"waves"`
	Alone    bool               `json:"alone,omitempty"` // the starter was the only gossip agent
	Members  []Planned          `json:"members"`
	Warnings []string           `json:"warnings,omitempty"`
	// Overridden has the guards that -force has overridden at the start.
	Overridden force.Set `json:"overridden,omitempty"`

	// Servers has the selected services, and how many nodes served each at the start, or were only
	// out of traffic for an update or by an operator.
	Servers map[string]int `json:"servers,omitempty"`
	// Away means that the traffic of one of them was in another site at the start.
	Away bool `json:"away,omitempty"`
	// Uncounted means that a warning says that no load balancer counts errors.
	Uncounted bool `json:"uncounted,omitempty"`
	// Handled means that a selected member has a handler or template for the key. Otherwise programs
	// are taken to read the key by themselves.
	Handled     bool   `json:"handled,omitempty"`
	Undoes      string `json:"undoes,omitempty"` // the ID of a rollout
	StableFlags uint64 `json:"stable_flags,omitempty"`
	Caller      string `json:"caller,omitempty"` // see api.Rollout.StartedBy

	// Requests are the responses just before the start. They lack those of the Outliers, which
	// failed most requests while the other members worked. So one broken host excuses no release on
	// the others. The only host of a service has nothing else to compare with.
	Requests Responses `json:"requests,omitzero"`
	Outliers []string  `json:"outliers,omitempty"`
	// AcceptsAllErrors stands for the max-errors 100%, which Options lacks.
	AcceptsAllErrors bool `json:"accepts_all_errors,omitempty"`
	// Start is the state of the service before a deploy or restart.
	Start Start `json:"start,omitzero"`
}

func (p *Plan) isOutlier(member string) bool { return slices.Contains(p.Outliers, member) }

// Planned is a selected member.
type Planned struct {
	Name string `json:"name"`
	Wave int    `json:"wave,omitempty"` // 0 if it is skipped
	Note string `json:"note,omitempty"`
	// Down means that it is skipped only until it returns.
	Down bool `json:"down,omitempty"`
	// Idle means that it has no handler or template for the key, although others have.
	Idle bool `json:"idle,omitempty"`
}

// Kind returns the purpose of the rollout.
func (p *Plan) Kind() kind.Kind { return kind.Of(p.Options, p.Undoes) }

// LateWave is the wave of members that join or return during the rollout. They follow a watch and
// the approval, also if the plan has only one wave.
func (p *Plan) LateWave() int { return max(p.Waves, 2, p.Options.PauseAfter+1) }

func (p *Plan) lastWave(members []Member) int {
	last := p.Waves
	for _, m := range members {
		last = max(last, m.Wave)
	}
	return last
}

// Timeout is how long one step of a member may take.
func (p *Plan) Timeout() time.Duration { return time.Duration(p.Options.Timeout) }

// BalancerWait is how long a member waits for its load balancers. A short Timeout does not shorten
// it: their reloads and open connections do not depend on the release.
func (p *Plan) BalancerWait() time.Duration { return max(p.Timeout(), api.DefaultBalancerTimeout) }

// Watch is the time between the end of a wave and the next step.
func (p *Plan) Watch() time.Duration { return duration(p.Options.Watch) }

// Patience is how long a member may be silent or isolated, or as critical as before after its return
// to the stable value.
func (p *Plan) Patience() time.Duration { return min(p.Timeout(), maxPatience) }

const maxPatience = 30 * time.Second

// Recovery is how long a member that was critical before has to pass with the candidate, before the
// rollout goes on. With 0, it fails if it has not passed at the timeout.
func (p *Plan) Recovery() time.Duration {
	if p.Kind().Deploys() {
		return 0
	}
	return p.Timeout()
}

// MaxQueueTime is how long a step may wait for handlers that are busy with earlier work.
const MaxQueueTime = 15 * time.Minute

func (p *Plan) pauses() bool { return p.Options.OnFailure == api.OnFailurePause }

func duration(d *api.Duration) time.Duration {
	if d == nil {
		return 0
	}
	return time.Duration(*d)
}

// Order is the latest request of an operator.
type Order struct {
	Seq    uint64 `json:"-"` // the version of its entry
	Action string `json:"action"`
	By     string `json:"by"` // the agent that got the request
	Driver string `json:"driver"`
	// Attempt rises with each resume. Failures of earlier attempts no longer count.
	Attempt int `json:"attempt,omitempty"`
	// Excused members were down or had failed to return. The rollout continues without them.
	Excused []string `json:"excused,omitempty"`
	// Overrides has the Holds of all pauses that an operator has resumed.
	Overrides []string `json:"overrides,omitempty"`
	// AwaitMigrations means that the abort comes from a newer deploy, and must end no migration. Two
	// CI jobs that overlap would otherwise leave a schema half changed (TestSecondJobAtAnyMoment).
	AwaitMigrations bool `json:"await_migrations,omitempty"`
	// Skips is the Progress.WatchEnds of the watch that an operator has ended early.
	Skips time.Time `json:"skips,omitzero"`
}

// Progress is what a driver has decided.
type Progress struct {
	State   api.RolloutState `json:"state"`         // never paused: see Halt
	Seq     uint64           `json:"seq,omitempty"` // of the latest Order that it follows
	Wave    int              `json:"wave"`
	Attempt int              `json:"attempt,omitempty"`
	// Admit has the admitted members until they report the end of their update. Return is the same
	// for the way back. So the record stays as small as the limit.
	Admit  []string `json:"admit,omitempty"`
	Return []string `json:"return,omitempty"`
	// Back has the excused members that were admitted since. Their silence counts again.
	Back []string `json:"back,omitempty"`
	// Proven means that a member has passed its watch in a repair, or in the undo of a deploy.
	Proven bool `json:"proven,omitempty"`

	Cause string `json:"cause,omitempty"` // of the rollback, or of the end
	Halt  string `json:"halt,omitempty"`  // the failure that pauses the rollout until the next Order
	Waits string `json:"waits,omitempty"`
	// PublicCause and PublicHalt are as Report.PublicError. WaitsFor is the other key that Waits names.
	PublicCause string `json:"public_cause,omitempty"`
	PublicHalt  string `json:"public_halt,omitempty"`
	WaitsFor    string `json:"waits_for,omitempty"`
	// WaitsCode and HaltCode are api.Rollout.Code for Waits and Halt.
	HaltCode  string `json:"halt_code,omitempty"`
	WaitsCode string `json:"waits_code,omitempty"`
	// WatchEnds is set while Waits is a watch.
	WatchEnds time.Time `json:"watch_ends,omitzero"`
	// Holds name the causes of Halt that a resume overrides.
	Holds []string `json:"holds,omitempty"`

	// Overridden has the guards that -force has overridden in the driver, and at the end also
	// those of the members.
	Overridden force.Set `json:"overridden,omitempty"`

	// Canary was admitted alone, because members have left with the candidate. Retested has these
	// members once the watch of a canary has ended.
	Canary   string   `json:"canary,omitempty"`
	Retested []string `json:"retested,omitempty"`
	Blamed   string   `json:"blamed,omitempty"` // the member with too many errors
	Warnings []string `json:"warnings,omitempty"`
	Untested bool     `json:"untested,omitempty"` // see api.Rollout
	// FailedShare is as in api.Rollout.
	FailedShare float64 `json:"failed_share,omitempty"`
	// Improved has the members whose requests the candidate has repaired. Counts end with their wave
	// and their driver, and a later failure must not bring the outage back (TestFixOutlastsAFailure).
	Improved []string `json:"improved,omitempty"`

	// Builds are those with which the members have passed. They are set just before the promotion.
	Builds protocol.Builds `json:"builds,omitempty"`

	// Ended and Results are set at the end, because the next rollout of the key replaces the reports.
	Ended   time.Time         `json:"ended,omitzero"`
	Results map[string]Result `json:"results,omitempty"`
}

// Result is the last Report of a member, in short.
type Result struct {
	Phase api.RolloutPhase `json:"phase"`
	Error string           `json:"error,omitempty"`
	// PublicError is as in Report.
	PublicError string `json:"public_error,omitempty"`
}

// Report is the state of one member. It survives a restart of the member.
type Report struct {
	ID      string           `json:"id"`
	Phase   api.RolloutPhase `json:"phase"`
	Attempt int              `json:"attempt,omitempty"`
	// Deadline ends the phase, by the member's own clock.
	Deadline time.Time `json:"deadline,omitzero"`
	// Drain means that the member is out of traffic in this phase.
	Drain bool `json:"drain,omitempty"`
	// Touched means that the member got the candidate.
	Touched bool `json:"touched,omitempty"`
	// Before has the checks before the change. Reports that 0.3.0 has stored have only Critical and
	// Warning, which mean that any check had that status.
	Before   *gate.Baseline `json:"before,omitempty"`
	Critical bool           `json:"critical,omitempty"`
	Warning  bool           `json:"warning,omitempty"`
	// Parts is nil unless containers were down before the change, as workers are without their queue.
	Parts *Parts `json:"parts,omitempty"`
	// Smoke is nil unless paths of the smoke test passed before the change. An agent that restarts
	// after the install cannot find that out again (TestAgentRestartsDuringTheSmokeTest).
	Smoke *Smoke `json:"smoke,omitempty"`
	// LateSmoke is set only in an undo. It stays after the promotion, whose result it is part of.
	LateSmoke LateSmoke `json:"late_smoke,omitzero"`
	// Down means that the checks kept all instances out of traffic before, and Unhealthy that they still do.
	Down      bool `json:"down,omitempty"`
	Unhealthy bool `json:"unhealthy,omitempty"`
	// Broken means that a check of a member that has failed is still worse than before.
	Broken bool `json:"broken,omitempty"`
	// Idle means that the member has no handler or template for the key.
	Idle bool `json:"idle,omitempty"`
	// Withheld means that an operator had taken the instances out of traffic before. Retired means that
	// this happened afterwards, and that they were then stopped, as before a host is removed.
	Withheld bool `json:"withheld,omitempty"`
	Retired  bool `json:"retired,omitempty"`
	// Stopped means that the host shuts down. When its agent is gone, it counts as a member that has left.
	Stopped bool `json:"stopped,omitempty"`
	// Hold means that Error has ended the drain before the service was changed, and is the cause of a pause.
	Hold   string `json:"hold,omitempty"`
	Notice string `json:"notice,omitempty"` // the warnings of its drains and installs
	// Overridden has the guards that -force has overridden on this host.
	Overridden force.Set `json:"overridden,omitempty"`
	// MigrationEnded means that the cause of HoldMigration has ended.
	MigrationEnded bool `json:"migration_ended,omitempty"`
	// Waits and WaitsCode are as in api.RolloutMember. They only inform operators.
	Waits     string `json:"waits,omitempty"`
	WaitsCode string `json:"waits_code,omitempty"`

	Error       string `json:"error,omitempty"`
	ReturnError string `json:"return_error,omitempty"`
	// These replace the errors for clients that may not see handlers. They are empty if they are equal.
	PublicError       string `json:"public_error,omitempty"`
	PublicReturnError string `json:"public_return_error,omitempty"`
}

// Baseline returns the checks before the change.
func (r Report) Baseline(plan *Plan) *gate.Baseline {
	if r.Before != nil {
		return r.Before
	}
	b := &gate.Baseline{Ignore: plan.Options.IgnoreChecks}
	if r.Critical {
		b.Any = service.Critical
	} else if r.Warning {
		b.Any = service.Warning
	}
	return b
}

// HasCandidate reports whether the readers of the member see the candidate.
func (r Report) HasCandidate() bool { return r.Touched && r.Busy() && r.Phase != api.PhaseReturning }

// Busy reports whether the member has the candidate or is changing.
func (r Report) Busy() bool {
	return r.Changing() || r.Phase == api.PhaseUpdated || r.Phase == api.PhaseFailed
}

// Changing reports whether the member counts against the limit.
func (r Report) Changing() bool { return r.updating() || r.returning() }

func (r Report) updating() bool {
	switch r.Phase {
	case api.PhaseDraining, api.PhaseApplying, api.PhaseVerifying, api.PhaseUndraining:
		return true
	default:
		return false
	}
}

func (r Report) returning() bool {
	return r.Phase == api.PhaseReturnDraining || r.Phase == api.PhaseReturning
}

// Rollout is all that one agent has of a rollout.
type Rollout struct {
	Plan     *Plan
	Order    Order               // zero without a request of an operator
	Progress map[string]Progress // by driver
	Reports  map[string]Report   // by member; they may belong to another rollout of the key
	// Stable and Writer describe the present entry of the key, or its tombstone.
	Stable uint64
	Writer string

	// enforced is a kind of hold that applies despite -force. Only guardsAgainst sets it.
	enforced string
}

// Driver returns the agent that decides.
func (r Rollout) Driver() string {
	if r.Order.Driver != "" {
		return r.Order.Driver
	}
	return r.Plan.Starter
}

// Report returns the report of a member for this rollout.
func (r Rollout) Report(member string) Report {
	if report := r.Reports[member]; report.ID == r.Plan.ID {
		return report
	}
	return Report{ID: r.Plan.ID, Phase: api.PhaseWaiting}
}

// Phase returns the phase of a member. One that is admitted may have the candidate before its first
// report arrives, so it no longer counts as waiting.
func (r Rollout) Phase(member string) api.RolloutPhase {
	phase := r.Report(member).Phase
	if phase == api.PhaseWaiting && slices.Contains(r.Progress[r.Driver()].Admit, member) {
		return api.PhaseDraining
	}
	return phase
}

// Overwritten reports whether the key has changed since the start, also by the promotion.
func (r Rollout) Overwritten() bool { return r.Stable > r.Plan.Base }

// stages are the states in the order in which they follow each other.
var stages = []api.RolloutState{
	api.RolloutRunning, api.RolloutRollingBack, api.RolloutSuperseded, api.RolloutRolledBack, api.RolloutPromoted,
}

// Current returns the effective progress of the rollout. Each agent that has been its driver has
// stored a Progress of its own, and Current merges them. So a driver that takes over continues where
// the last one stopped, and a rollback or an end that any driver has decided holds.
func (r Rollout) Current() Progress {
	p, own := r.Progress[r.Driver()]
	if !own {
		p = Progress{State: api.RolloutRunning, Wave: 1}
	}

	for _, driver := range slices.Sorted(maps.Keys(r.Progress)) {
		other := r.Progress[driver]
		p.Wave = max(p.Wave, other.Wave)
		p.Warnings = extend(p.Warnings, other.Warnings...)
		p.Untested = p.Untested || other.Untested
		p.Overridden = p.Overridden.Union(other.Overridden)
		p.Proven = p.Proven || other.Proven
		p.Builds = cmp.Or(p.Builds, other.Builds)

		// The most advanced state wins.
		if slices.Index(stages, other.State) > slices.Index(stages, p.State) {
			p.State = other.State
			p.Cause = other.Cause
			p.PublicCause = other.PublicCause
			p.Ended = other.Ended
			p.Results = other.Results
			p.FailedShare = other.FailedShare
		}

		// If the present driver has recorded nothing, or follows an older order (Seq) than the other
		// driver, the members that the other driver has admitted may still be changing.
		if !own || other.Seq > p.Seq {
			p.Admit = union(p.Admit, other.Admit)
			p.Return = union(p.Return, other.Return)
			p.Attempt = max(p.Attempt, other.Attempt)
			p.Improved = extend(p.Improved, other.Improved...)
		}
	}

	// r.Stable, the present version of the key, shows the end before any driver has recorded it.
	switch {
	case r.Stable == r.Plan.Version:
		p.conclude(api.RolloutPromoted, text{})
	case r.Overwritten() && !p.State.Ended():
		p.conclude(api.RolloutSuperseded,
			plain("a write of the key on "+r.Writer+" has ended the rollout; all members get that value"))
	}
	return p
}

// extend appends the items that a list lacks, without modifying it.
func extend(list []string, items ...string) []string {
	for _, item := range items {
		if !slices.Contains(list, item) {
			list = append(slices.Clip(list), item)
		}
	}
	return list
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}
