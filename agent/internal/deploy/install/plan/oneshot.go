package plan

import (
	"slices"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
)

// This file has rules for one-shots: containers that do their work and exit, such as migrations.

// isPlainOneShot reports whether a service can be taken for a one-shot before the install. A
// database that has stopped also looks finished, so a service with data counts only if it is awaited.
func (p *Plan) isPlainOneShot(s compose.Service) bool {
	if p.in.isAwaitedOneShot(s.Name) {
		return true
	}

	own := p.in.Containers.Of(s.Name)
	hasEnded := len(own) > 0 && !slices.ContainsFunc(own, compose.Container.Runs)
	return hasEnded && s.Ends && !p.isDaemon(s) && !slices.ContainsFunc(own, hasData)
}

// renewsOneShot reports whether an unchanged one-shot needs a new container, because its present
// one may have another value of ${RELEASE}, as in its command.
func (p *Plan) renewsOneShot(s compose.Service) bool {
	if !p.isPlainOneShot(s) {
		return false
	}

	attempted := p.in.Attempted.Of(s.Name)
	if p.in.RollsBack {
		// Settings that version 0.7.0 has saved do not show whether a service uses the release.
		return s.UsesRelease || len(attempted) > 0
	}

	// The variable RELEASE is no part of a definition, so a release that removes it shows no change.
	usedRelease := slices.ContainsFunc(p.in.Previous.Named(s.Name), func(before compose.Service) bool {
		return before.UsesRelease
	})

	// A resumed deploy lets the migration of its earlier try finish.
	return (s.UsesRelease || usedRelease) && !slices.ContainsFunc(attempted, works)
}

// applyRelease completes the step of a service whose container has ${RELEASE} from the time of its
// creation. A one-shot gets a new container. Any other service may hold data, so it is kept.
func (p *Plan) applyRelease(s compose.Service, step Step) Step {
	switch {
	case step.Action.Creates():
	// A new container gets the release.
	case p.renewsOneShot(s):
		step.Action = Replace
		step.Reason = "it is a one-shot that may have another release"
	case s.UsesRelease && !p.in.isAwaitedOneShot(s.Name):
		p.checkKeptRelease(s)
	}
	return step
}

// checkKeptRelease objects if the program of a kept container would go on with an old release. In
// other places, such as a label, the old value only warns.
func (p *Plan) checkKeptRelease(s compose.Service) {
	in := p.in
	createdByThisDeploy := len(in.Attempted.Of(s.Name)) > 0
	harms := s.PassesRelease && in.NewTag && s.Replicas > 0 && !createdByThisDeploy

	// With the label, each deploy would restart a database.
	remedy := "remove it there"
	switch own := in.Containers.Of(s.Name); {
	case !slices.ContainsFunc(own, hasData):
		remedy += ", " + addLabel
	case s.Ends && !slices.ContainsFunc(own, compose.Container.Runs):
		remedy += "; if it is a job that exits, " + addLabel
	}
	problem := s.Name + " has ${RELEASE} in its settings, but keeps the value that its container was created with"
	p.Object(force.StaleRelease, harms, problem, remedy)
}

// Tolerates reports whether the failure of a container only warns, because it may be an old
// migration that rejects a newer schema. The server of the checked port is no migration.
func (p *Plan) Tolerates(c compose.Container, port uint16) bool {
	endedLikeOneShot := slices.ContainsFunc(p.in.Wanted.Named(c.Service()), func(s compose.Service) bool {
		return s.Ends && !c.Runs() && !s.Publishes(port)
	})
	return p.in.Lenient && (p.in.isAwaitedOneShot(c.Service()) || endedLikeOneShot)
}

// OneShotRemedy returns a clause with the way past a one-shot that must succeed and has failed, or
// "". It covers the failures that a corrected script does not end.
func (p *Plan) OneShotRemedy(name string) string {
	const manual = " (docs/reference/deploy/migrations.md#if-a-migration-fails)"
	in := p.in
	previous := in.Previous.Named(name)
	settingsChanged := len(previous) > 0 && slices.ContainsFunc(in.Wanted.Named(name), func(s compose.Service) bool {
		return s.Image == previous[0].Image && s.Definition.Settings != previous[0].Definition.Settings
	})
	oldContainersRun := slices.ContainsFunc(in.Containers.Of(p.replaced.Except(name).Names()...), compose.Container.Runs)

	switch {
	case !in.Deploys(): // a restart, or a host that catches up
		return "if it rejects a newer schema, as after a rollback, deploy a release with the newer migrations" + manual
	case !in.WithFiles:
		return "" // Compose stops the old containers before the migration
	case settingsChanged && !p.replaced.Has(name):
		return "it must succeed, because its settings have changed; " + ownEnvFile + manual
	case oldContainersRun:
		return "if the old containers block it, first deploy the fix without it" + manual
	}
	return ""
}
