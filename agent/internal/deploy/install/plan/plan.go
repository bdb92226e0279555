// Package plan decides what an install does with each service of a Compose project. It has no I/O.
//
// After a release with files, a host runs what a new host would run. Otherwise the plan has an
// Objection, for which a deploy without -force refuses, and the observer reports the difference.
package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
)

// This file puts the plan together. replace_or_refuse.go decides which containers a deploy
// replaces, and objects to a change of any other, such as a database (tests: plan_test.go,
// ../force_test.go).

// Policy has the rules that depend on the purpose of an install.
type Policy struct {
	Refuses   bool // the user can answer an Objection with -force
	Forced    bool // the user has accepted each Objection
	Lenient   bool // a failed one-shot only warns, because an old migration can reject a new schema
	Undoes    bool // what the previous release has replaced may be replaced again
	RollsBack bool // what the failed deploy has created is removed or replaced
}

// Deploys reports whether the release is new to the cluster.
func (p Policy) Deploys() bool { return p.Refuses || p.Forced }

// Input is what a plan depends on.
type Input struct {
	Policy
	// WithFiles means that files come or go. Otherwise the user manages the services that deploys do
	// not replace, and History is zero.
	WithFiles    bool
	Release      string
	NewTag       bool // a deploy brings another tag
	FromSnapshot bool // Wanted is from saved settings, not from the files

	Previous      compose.Services // of the last install that has succeeded
	PreviousEnded time.Time
	Wanted        compose.Services
	Containers    compose.Containers
	History       History
	// Attempted has the containers that earlier tries of the same deploy have created.
	Attempted compose.Containers
	// Untouched is set in a rollback. It has the containers that have run since before the deploy,
	// and mount no file that it has changed.
	Untouched compose.Containers
	// MissingPaths has the mounted paths that neither the host nor the release has.
	MissingPaths []string

	// The following tell a container of an earlier release from one that the user has started.
	Declared      compose.Services // in the files, with inactive profiles; nil if they are not known
	ComposeFiles  []string
	Released      []string // the services that an install has started with the release in their image
	ReleaseImages []string // of the recent releases
}

// Action is what happens to the containers of a service.
type Action string

// The values of Action.
const (
	Keep    Action = "keep"
	Start   Action = "start" // also runs an unchanged one-shot again
	Create  Action = "create"
	Replace Action = "replace" // the new containers inherit the anonymous volumes
	Skip    Action = "skip"    // a container that is kept has its port or volume
	Stop    Action = "stop"
	Remove  Action = "remove" // its volumes stay
	Leave   Action = "leave"  // it is no part of the project
)

// Creates reports whether the service gets new containers.
func (a Action) Creates() bool { return a == Create || a == Replace }

// Step is the decision about one service.
type Step struct {
	Service string
	Action  Action
	Reason  string // a clause
	// MustSucceed means that the failure of this one-shot fails the install.
	MustSucceed bool
	// Deviation says how containers that are kept differ from those of a new host.
	Deviation observe.Deviation
}

// Objection is a reason to refuse a deploy. Its clauses have names, but no content of files.
type Objection struct {
	Guard           force.Guard
	Problem, Remedy string
}

// Findings are what the user must learn about a plan.
type Findings struct {
	Objections []Objection
	Warnings   []string
	// Drift lasts until the next install.
	Drift []api.Drift
}

// Object adds an Objection once. isNew means that this release causes the problem. A problem that
// an earlier release has brought only warns.
func (f *Findings) Object(guard force.Guard, isNew bool, problem, remedy string) {
	if !isNew {
		f.Warn("%s", problem)
		return
	}

	o := Objection{Guard: guard, Problem: problem, Remedy: remedy}
	if !slices.Contains(f.Objections, o) {
		f.Objections = append(f.Objections, o)
	}
}

// Warn adds each warning once.
func (f *Findings) Warn(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(f.Warnings, text) {
		f.Warnings = append(f.Warnings, text)
	}
}

// Add appends other findings.
func (f *Findings) Add(other Findings) {
	f.Objections = append(f.Objections, other.Objections...)
	f.Warnings = append(f.Warnings, other.Warnings...)
	f.Drift = append(f.Drift, other.Drift...)
}

// Plan has one Step for each service that is wanted or has a container.
type Plan struct {
	Findings
	Steps []Step
	in    Input
	// replaced has the services that get new containers even if they run.
	replaced compose.Services
}

// Decide returns the plan of an install.
func Decide(in Input) Plan {
	// Ignore the containers that Docker is removing, and the leftovers that the install removes.
	leftovers := in.Containers.Leftovers().IDs()
	in.Containers = in.Containers.Where(func(c compose.Container) bool {
		isLeftover := slices.Contains(leftovers, c.ID) && in.Wanted.Has(c.Service())
		return !c.Removing() && !isLeftover
	})

	p := Plan{in: in, replaced: in.replaced()}
	for _, s := range in.Wanted {
		p.Steps = append(p.Steps, p.decideWanted(s))
	}
	p.keepUntouched()
	p.skipBlocked()

	for _, name := range in.Containers.Services() {
		if !in.Wanted.Has(name) {
			p.Steps = append(p.Steps, p.decideAbsent(name))
		}
	}
	return p
}

// Step returns the decision about a service, or zero.
func (p *Plan) Step(name string) Step {
	if at := slices.IndexFunc(p.Steps, func(s Step) bool { return s.Service == name }); at >= 0 {
		return p.Steps[at]
	}
	return Step{}
}

// Containers returns the present containers of the services with some actions.
func (p *Plan) Containers(actions ...Action) compose.Containers {
	return p.in.Containers.Where(func(c compose.Container) bool {
		return slices.Contains(actions, p.Step(c.Service()).Action)
	})
}

// Summary returns the steps as a deploy prints them.
func (p *Plan) Summary() (list []api.ServiceAction) {
	for _, step := range p.Steps {
		action := api.ServiceAction{Name: step.Service, Action: string(step.Action), Reason: step.Reason}
		if p.in.isAwaitedOneShot(step.Service) && (step.Action.Creates() || step.Action == Start) {
			action.Action = "run"
		}
		if step.Action != Leave {
			list = append(list, action)
		}
	}
	return list
}
