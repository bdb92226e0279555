package plan

import (
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
)

// This file decides about the services that the release has: which containers are replaced, and
// which changes a deploy refuses. Tests: plan_test.go, moved_data_test.go and ../force_test.go.

// Remedies for a service that has changed.
const (
	addLabel = `give it the label gossip.replace: "true"`
	// With a shared env file, each new variable of the application also changes the database.
	ownEnvFile = "if it shares an env file, give it its own with the previous content"
)

// decideWanted decides about the containers of a service that the release has, and adds the
// objections and warnings for it. The first case that fits applies; its Reason names the situation.
func (p *Plan) decideWanted(s compose.Service) Step {
	in := p.in
	own := p.in.Containers.Of(s.Name)
	running := own.Where(compose.Container.Runs)
	deviation := in.deviation(s)
	changed := deviation != ""

	// These kinds of install can bring back a service that an earlier install has dropped.
	mayBringBack := in.WithFiles || in.RollsBack || in.Undoes

	step := Step{Service: s.Name}
	switch {
	case len(own) == 0:
		step.Action = Create
		step.Reason = "it has no container"
	case p.keepsData(s):
		step.Action = Keep
		step.Reason = "a new container would lack its data"
		step.Deviation = observe.OtherData
	case p.replaced.Has(s.Name):
		step.Action = Replace
		step.Reason = in.whyReplaced(s)
	case !slices.ContainsFunc(own, compose.Container.Started):
		step.Action = Replace
		step.Reason = "it has never started"
	case changed && in.isAwaitedOneShot(s.Name):
		step.Action = Replace
		step.Reason = "it is a one-shot that has changed"
	case in.WithFiles && in.definitionUnknown(s) && in.isAwaitedOneShot(s.Name):
		step.Action = Replace
		step.Reason = "it is a one-shot that may have changed"
	case changed && !slices.ContainsFunc(own, works):
		step.Action = Replace
		step.Reason = "it has changed, and does not run"
	case changed:
		// Even without a volume, the container may hold data, as a queue does.
		step.Action = Keep
		step.Reason = "it has changed, but lacks the label gossip.replace"
		step.Deviation = deviation
	case mayBringBack && len(running) == 0 && wasRetired(s, own[0]):
		// Only a new container gets its restart policy and its name back.
		step.Action = Replace
		step.Reason = "an earlier install has stopped it"
	case len(running) != s.Replicas:
		step.Action = Start
		step.Reason = "it does not run"
	default:
		step.Action = Keep
		step.Reason = "it runs"
	}
	step.MustSucceed = p.mustSucceed(s, step.Action)
	step = p.applyRelease(s, step) // another release alone is no reason why a one-shot must succeed

	p.checkVolumes(s, step.Action)
	p.checkReadOnlyMounts(s, step.Action)
	p.checkDefinition(s, step)
	if s.PreStart && p.replaced.Has(s.Name) && in.Deploys() {
		p.Warn("a rollback fails if pre_start of %s rejects a newer schema; "+
			"run a migration as a one-shot that %[1]s awaits with %s", s.Name, compose.WhenCompleted)
	}
	return step
}

// keepsData reports whether a working container stays, because the release names another volume.
// A deploy can refuse to replace it. Other installs cannot, so they keep a mount that the user has
// changed on the host.
func (p *Plan) keepsData(s compose.Service) bool {
	in := p.in
	byHand := in.Previous.Replaced().Has(s.Name) && !in.addsOrChanges(s) // the last install gave it the same mounts
	intended := p.replaced.Has(s.Name) && (in.Deploys() || in.RollsBack || !byHand)
	if !in.WithFiles || s.Released() || in.isAwaitedOneShot(s.Name) || intended {
		return false
	}

	return slices.ContainsFunc(in.Containers.Of(s.Name), func(c compose.Container) bool {
		return works(c) && slices.ContainsFunc(c.Mounts, func(m compose.Attachment) bool { return movesData(s, m) })
	})
}

// movesData reports whether a service gets another source in place of a mount with data.
func movesData(s compose.Service, m compose.Attachment) bool {
	wanted, declared := s.Mounts[m.Target()]
	adopted := m.Anonymous() && wanted.Source == m.Name // as an external volume
	return declared && (m.Type == "volume" || m.HasData()) && !adopted && !compose.Matches(wanted.Source, m.Origin())
}

// works reports whether a container runs, and does not wait for its restart after a crash. A
// crashing container may be replaced without the label gossip.replace.
func works(c compose.Container) bool {
	return c.Runs() && !(c.Failed() && observe.Crashed(Instance(c)))
}

// wasRetired recognizes a container that has lost its restart policy or its name with the action
// Stop.
func wasRetired(s compose.Service, c compose.Container) bool {
	wantsRestarts := !s.Ends || s.Retries
	lostPolicy := wantsRestarts && c.HostConfig.RestartPolicy.Name == "no"
	hasName := compose.Matches(s.ContainerName, strings.TrimPrefix(c.Name, "/")) // it may have ${RELEASE}
	lostName := s.ContainerName != "" && !hasName
	return lostPolicy || lostName
}

// isAwaitedOneShot reports whether a service is a one-shot whose completion another service waits
// for.
func (in Input) isAwaitedOneShot(name string) bool {
	return in.Wanted.Await(name, compose.WhenCompleted)
}

// replaced returns the services that get new containers even if they run. A rollback or an undo
// with files adds those that it must change back: the label gossip.replace may have come with the
// release that it leaves.
func (in Input) replaced() compose.Services {
	var touched []string
	switch {
	case in.WithFiles && in.RollsBack:
		touched = in.Attempted.Services()
	case in.WithFiles && in.Undoes:
		touched = in.Previous.Replaced().Names()
	}

	returning := in.Wanted.Named(touched...).WithDependents(func(s compose.Service) bool {
		return in.deviation(s) != "" || in.definitionUnknown(s)
	})
	return in.Wanted.Named(append(in.Wanted.Replaced().Names(), returning.Names()...)...)
}

func (in Input) whyReplaced(s compose.Service) string {
	switch {
	case s.Released():
		return "its image has the release"
	case s.Replace:
		return "it has the label gossip.replace"
	case in.Wanted.Replaced().Has(s.Name):
		return "it depends on a service that is replaced"
	}
	return "the last deploy has replaced it"
}

// deviation returns how the containers of a service differ from its definition, or "". Other
// settings outrank other files.
func (in Input) deviation(s compose.Service) (found observe.Deviation) {
	if !in.WithFiles {
		return "" // the user manages the containers
	}

	for _, c := range in.Containers.Of(s.Name) {
		has := in.History.DefinitionOf(c)
		switch {
		case s.Image != "" && !compose.Matches(s.Image, c.Config.Image):
			return observe.OldSettings
		case !has.Differs(s.Definition):
			// The container is up to date, as far as is known.
		case has.Settings != s.Definition.Settings:
			return observe.OldSettings
		default:
			found = observe.OldFiles
		}
	}
	return found
}

// definitionUnknown reports whether the definition of a service, or of one of its containers, is
// not known.
func (in Input) definitionUnknown(s compose.Service) bool {
	return !s.Definition.Known() || slices.ContainsFunc(in.Containers.Of(s.Name), func(c compose.Container) bool {
		return !in.History.DefinitionOf(c).Known()
	})
}

// addsOrChanges reports whether this release adds or changes a service.
func (in Input) addsOrChanges(s compose.Service) bool {
	previous := in.Previous.Named(s.Name)
	return len(previous) == 0 || previous[0].Definition.Differs(s.Definition)
}

// mustSucceed reports whether the failure of a one-shot fails the install. It excuses a one-shot
// that the previous release has run unchanged. Many fail at their second run, such as one that
// creates a bucket.
func (p *Plan) mustSucceed(s compose.Service, action Action) bool {
	in := p.in
	switch {
	case in.Lenient || !in.isAwaitedOneShot(s.Name):
		return false
	case !in.WithFiles:
		return action.Creates()
	default:
		changedAndRequired := in.addsOrChanges(s) && in.Wanted.Require(s.Name)
		return p.replaced.Has(s.Name) || changedAndRequired
	}
}

// checkDefinition objects to a container that is kept with outdated settings or files, and warns
// about one that may be outdated.
// Tests: plan_test.go, and ../force_test.go for the refusal of a deploy.
func (p *Plan) checkDefinition(s compose.Service, step Step) {
	const kept = ", but no deploy replaces that container"
	in := p.in
	isNew := in.addsOrChanges(s)
	switch {
	case step.Deviation == observe.OldSettings, step.Deviation == observe.OtherData && isNew:
		p.Object(force.ChangedContainer, isNew, "the release changes the definition of "+s.Name+kept,
			ownEnvFile+"; otherwise "+addLabel)
	case step.Deviation == observe.OldFiles:
		p.Object(force.ChangedContainer, isNew, "the release changes a file that "+s.Name+" mounts"+kept, addLabel)
	case step.Action.Creates() || in.FromSnapshot:
		// The container is new, or saved settings apply in place of the files.
	case in.WithFiles && in.definitionUnknown(s):
		p.Warn("it is not known whether the container of %s has the definition of the release; it was kept", s.Name)
	case !in.WithFiles && in.editedOnHost(s):
		p.Warn(`the definition of %s has changed, but no deploy replaces it; `+
			`apply it with Compose, or add the label gossip.replace: "true"`, s.Name)
	}
}

// editedOnHost reports whether the user has edited a service since the last install, without
// recreating its containers.
func (in Input) editedOnHost(s compose.Service) bool {
	previous := in.Previous.Named(s.Name)
	isOld := func(c compose.Container) bool { return !c.Created.After(in.PreviousEnded) }
	return len(previous) > 0 && previous[0].Hash != s.Hash && slices.ContainsFunc(in.Containers.Of(s.Name), isOld)
}
