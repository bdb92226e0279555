package plan

import (
	"slices"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

// Stage is a group of services that start together, after their dependencies in earlier stages are
// ready.
type Stage struct {
	Services compose.Services
	// Action is Keep, Start or Replace, which also creates. One "compose up" can do only one of them.
	Action Action
}

// turn orders the services whose dependencies have started: the least disruptive come first.
type turn int

const (
	turnKeep    turn = iota // containers that stay as they are
	turnStart               // containers that start without replacing any
	turnPrepare             // new containers that leave the application running
	turnReplace             // the application, and services that need an old container to stop
)

// Stages splits the services into groups that start one after the other.
func (p *Plan) Stages() (stages []Stage) {
	turns := p.turns()
	pending := p.in.Wanted.Where(func(s compose.Service) bool { return p.Step(s.Name).Action != Skip })
	for len(pending) > 0 {
		stage := p.nextStage(pending, turns)
		stages = append(stages, stage)
		pending = pending.Except(stage.Services.Names()...)
	}
	return stages
}

// nextStage chooses which pending services start next. It tries the turns from the least disruptive to
// the most, and takes the first in which any service can start.
//
// If the release has files, a service that awaits a one-shot, such as a migration, gets a later
// stage than the one-shot. Within one stage, Compose would stop the old containers first.
func (p *Plan) nextStage(pending compose.Services, turns map[string]turn) Stage {
	actions := map[turn]Action{turnKeep: Keep, turnStart: Start, turnPrepare: Replace, turnReplace: Replace}
	for t := turnKeep; t <= turnReplace; t++ {
		// A service is blocked if it cannot start in this turn, or depends on a service that cannot.
		blocked := pending.WithDependents(func(s compose.Service) bool {
			awaitsOneShot := p.in.WithFiles && awaitsAny(s, pending)
			return turns[s.Name] != t || awaitsOneShot
		})
		if ready := pending.Except(blocked.Names()...); len(ready) > 0 {
			return Stage{ready, actions[t]}
		}
	}

	// The dependencies have a cycle. Pass all services to Compose, which reports it.
	return Stage{pending, Start}
}

// awaitsAny reports whether a service waits for the completion of one of the others.
func awaitsAny(s compose.Service, others compose.Services) bool {
	return slices.ContainsFunc(others, func(other compose.Service) bool {
		return s.Needs[other.Name] == compose.WhenCompleted
	})
}

// turns returns the turn of each wanted service, by its name.
func (p *Plan) turns() map[string]turn {
	// With files, one-shots and their dependencies start while the old application still runs.
	early := p.in.Wanted.WithDependencies(func(s compose.Service) bool {
		return p.in.WithFiles && p.in.isAwaitedOneShot(s.Name)
	})
	leaving := p.Containers(Replace).Where(compose.Container.Runs)

	turns := map[string]turn{}
	for _, s := range p.in.Wanted {
		// A service that takes over a port, volume or name starts with the last turn. Within one
		// stage, Compose stops all old containers before it starts a new one.
		inherits := p.in.WithFiles &&
			slices.ContainsFunc(leaving, func(c compose.Container) bool { return p.in.takes(s, c) })

		action := p.Step(s.Name).Action
		replaced := p.replaced.Has(s.Name) // it gets new containers even if it runs, as the application does
		switch {
		case action == Keep:
			turns[s.Name] = turnKeep
		case inherits, replaced && !early.Has(s.Name):
			turns[s.Name] = turnReplace
		case action == Start, action == Create && !replaced:
			turns[s.Name] = turnStart
		default:
			turns[s.Name] = turnPrepare
		}
	}
	return turns
}
