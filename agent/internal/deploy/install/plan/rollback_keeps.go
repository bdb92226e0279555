package plan

import (
	"slices"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

// This file decides which containers a rollback keeps (test: ../rollback_keeps_test.go). Those that
// a deploy keeps, or refuses to change, are in replace_or_refuse.go.

// keepUntouched lets a rollback keep the containers that the failed deploy has not reached. After a
// failed migration they still serve, but a new container may be unable to log in to the database.
func (p *Plan) keepUntouched() {
	// A service gets a new container together with its dependency, or a proxy would keep the old
	// address. A one-shot has no address to keep.
	longRunning := p.in.Wanted.Where(func(s compose.Service) bool { return !p.isPlainOneShot(s) })
	renewed := longRunning.WithDependents(func(s compose.Service) bool {
		attempted := len(p.in.Attempted.Of(s.Name)) > 0
		return attempted || (p.Step(s.Name).Action.Creates() && !p.in.isUntouched(s))
	})

	for i, step := range p.Steps {
		if step.Action == Replace && longRunning.Has(step.Service) && !renewed.Has(step.Service) {
			p.Steps[i].Action = Keep
			p.Steps[i].Reason = "the failed deploy has not touched it"
		}
	}
}

// isUntouched reports whether a service has all its containers from before the failed deploy, with
// the wanted definition.
func (in Input) isUntouched(s compose.Service) bool {
	own := in.Containers.Of(s.Name)
	complete := len(own) == s.Replicas
	return complete && slices.Equal(own.IDs(), in.Untouched.Of(s.Name).IDs()) && in.deviation(s) == ""
}
