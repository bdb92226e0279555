package plan

import (
	"slices"

	"github.com/gossip/gossip/agent/internal/install/compose"
)

// Stage is a group of services that start together, after their dependencies in earlier stages are
// ready.
type Stage struct {
	Services compose.Services
	// Action is Keep, Start or Replace, which also creates. One "compose up" can do only one of them.
	Action Action
}

// turn orders the services that can start.
type turn int

const (
	turnKeep turn = iota
	turnStart
	turnPrepare // new containers that leave the application running
	turnReplace
)

// Stages returns the order of the start. With files, a one-shot ends before the application is
// replaced: Compose would stop the old containers first.
func (p *Plan) Stages() (stages []Stage) {
	turns := p.turns()
	pending := p.in.Wanted.Where(func(s compose.Service) bool { return p.Step(s.Name).Action != Skip })
	actions := map[turn]Action{turnKeep: Keep, turnStart: Start, turnPrepare: Replace, turnReplace: Replace}
	for next := turnKeep; len(pending) > 0; {
		ready := pending.Except(pending.WithDependents(func(s compose.Service) bool {
			return turns[s.Name] != next || p.in.WithFiles && awaitsAny(s, pending)
		}).Names()...)
		switch {
		case len(ready) > 0:
			stages = append(stages, Stage{ready, actions[next]})
			pending = pending.Except(ready.Names()...)
			next = turnKeep
		case next == turnReplace: // a cycle, which Compose reports
			return append(stages, Stage{pending, Start})
		default:
			next++
		}
	}
	return stages
}

func awaitsAny(s compose.Service, others compose.Services) bool {
	return slices.ContainsFunc(others, func(other compose.Service) bool {
		return s.Needs[other.Name] == compose.WhenCompleted
	})
}

func (p *Plan) turns() map[string]turn {
	early := p.in.Wanted.WithDependencies(func(s compose.Service) bool {
		return p.in.WithFiles && p.in.awaited(s.Name)
	})
	leaving := p.Containers(Replace).Where(compose.Container.Runs)
	turns := map[string]turn{}
	for _, s := range p.in.Wanted {
		// Within one stage, Compose stops all old containers before it starts a new one.
		inherits := p.in.WithFiles && slices.ContainsFunc(leaving, func(c compose.Container) bool { return p.in.takes(s, c) })
		switch action := p.Step(s.Name).Action; {
		case action == Keep:
			turns[s.Name] = turnKeep
		case inherits, p.replaced.Has(s.Name) && !early.Has(s.Name):
			turns[s.Name] = turnReplace
		case action == Start, action == Create && !p.replaced.Has(s.Name):
			turns[s.Name] = turnStart
		default:
			turns[s.Name] = turnPrepare
		}
	}
	return turns
}
