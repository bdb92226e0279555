package plan

import (
	"slices"

	"github.com/gossip/gossip/agent/internal/install/compose"
	"github.com/gossip/gossip/agent/internal/install/observe"
)

// This file decides about the services that the release has.

const addLabel = `give it the label gossip.replace: "true"`

// decideWanted takes the first case that fits.
func (p *Plan) decideWanted(s compose.Service) Step {
	in, own := p.in, p.in.Containers.Of(s.Name)
	running := own.Where(compose.Container.Runs)
	deviation := in.deviation(s)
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
	case deviation != "" && in.awaited(s.Name):
		step.Action = Replace
		step.Reason = "it is a one-shot that has changed"
	case in.WithFiles && in.unknown(s) && in.awaited(s.Name):
		step.Action = Replace
		step.Reason = "it is a one-shot that may have changed"
	case deviation != "" && !slices.ContainsFunc(own, works):
		step.Action = Replace
		step.Reason = "it has changed, and does not run"
	case deviation != "": // even without a volume, it may be a queue
		step.Action = Keep
		step.Reason = "it has changed, but lacks the label gossip.replace"
		step.Deviation = deviation
	case len(running) == 0 && wasRetired(s, own[0]) && (in.WithFiles || in.RollsBack || in.Undoes):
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
	p.checkVolumes(s)
	p.checkDefinition(s, step)
	if s.PreStart && p.replaced.Has(s.Name) && in.Deploys() {
		p.Warn("a rollback fails if pre_start of %s rejects a newer schema; run a migration as a one-shot that %[1]s awaits with %s", s.Name, compose.WhenCompleted)
	}
	return step
}

// keepsData reports whether a working container stays, because the release names another volume.
// A deploy can refuse to replace it. Other installs cannot, so they keep a mount that the user has
// changed on the host.
func (p *Plan) keepsData(s compose.Service) bool {
	in := p.in
	byHand := in.Previous.Replaced().Has(s.Name) && !in.brings(s) // the last install gave it the same mounts
	intended := p.replaced.Has(s.Name) && (in.Deploys() || in.RollsBack || !byHand)
	if !in.WithFiles || s.Released() || in.awaited(s.Name) || intended {
		return false
	}
	return slices.ContainsFunc(in.Containers.Of(s.Name), func(c compose.Container) bool {
		return works(c) && slices.ContainsFunc(c.Mounts, func(m compose.Attachment) bool { return movesData(s, m) })
	})
}

// movesData reports whether a service gets another source in place of a mount with data.
func movesData(s compose.Service, m compose.Attachment) bool {
	wanted, declared := s.Mounts[m.Target()]
	return declared && (m.Type == "volume" || m.HasData()) && !compose.Matches(wanted.Source, m.Origin())
}

// works is false for a container that waits for its restart after a crash. Its correction needs no
// label.
func works(c compose.Container) bool {
	return c.Runs() && !(c.Failed() && observe.Crashed(Instance(c)))
}

// wasRetired recognizes a container that has lost its restart policy or its name with the action
// Stop.
func wasRetired(s compose.Service, c compose.Container) bool {
	return c.HostConfig.RestartPolicy.Name == "no" && (!s.Ends || s.Retries) || s.ContainerName != "" && !takesName(s, c)
}

func (in Input) awaited(name string) bool { return in.Wanted.Await(name, compose.WhenCompleted) }

// replaced adds what a return must change back: the label may have come with the release that it
// leaves.
func (in Input) replaced() compose.Services {
	var touched []string
	switch {
	case in.WithFiles && in.RollsBack:
		touched = in.Attempted.Services()
	case in.WithFiles && in.Undoes:
		touched = in.Previous.Replaced().Names()
	}
	returning := in.Wanted.Named(touched...).WithDependents(func(s compose.Service) bool {
		return in.deviation(s) != "" || in.unknown(s)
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

// deviation compares the containers of a service with its definition.
func (in Input) deviation(s compose.Service) (found observe.Deviation) {
	for _, c := range in.Containers.Of(s.Name) {
		switch has := in.History.DefinitionOf(c); {
		case !in.WithFiles:
		case s.Image != "" && !compose.Matches(s.Image, c.Config.Image):
			return observe.OldSettings
		case !has.Differs(s.Definition):
		case has.Settings != s.Definition.Settings:
			return observe.OldSettings
		default:
			found = observe.OldFiles
		}
	}
	return found
}

func (in Input) unknown(s compose.Service) bool {
	return !s.Definition.Known() || slices.ContainsFunc(in.Containers.Of(s.Name), func(c compose.Container) bool {
		return !in.History.DefinitionOf(c).Known()
	})
}

// brings reports whether this release adds or changes a service.
func (in Input) brings(s compose.Service) bool {
	previous := in.Previous.Named(s.Name)
	return len(previous) == 0 || previous[0].Definition.Differs(s.Definition)
}

// mustSucceed excuses a one-shot that the previous release has run unchanged. Many fail at their
// second run, such as one that creates a bucket.
func (p *Plan) mustSucceed(s compose.Service, action Action) bool {
	switch in := p.in; {
	case in.Lenient || !in.awaited(s.Name):
		return false
	case !in.WithFiles:
		return action.Creates()
	default:
		return p.replaced.Has(s.Name) || in.brings(s) && in.Wanted.Require(s.Name)
	}
}

// checkDefinition names a container that may keep outdated settings.
func (p *Plan) checkDefinition(s compose.Service, step Step) {
	const kept = ", but no deploy replaces that container"
	switch in := p.in; {
	case step.Deviation == observe.OldSettings, step.Deviation == observe.OtherData && in.brings(s):
		p.Object(in.brings(s), "the release changes the definition of "+s.Name+kept, addLabel)
	case step.Deviation == observe.OldFiles:
		p.Object(in.brings(s), "the release changes a file that "+s.Name+" mounts"+kept, addLabel)
	case step.Action.Creates() || in.FromSnapshot:
	case in.WithFiles && in.unknown(s):
		p.Warn("it is not known whether the container of %s has the definition of the release; it was kept", s.Name)
	case !in.WithFiles && in.editedOnHost(s):
		p.Warn(`the definition of %s has changed, but no deploy replaces it; apply it with Compose, or add the label gossip.replace: "true"`, s.Name)
	}
}

func (in Input) editedOnHost(s compose.Service) bool {
	previous := in.Previous.Named(s.Name)
	return len(previous) > 0 && previous[0].Hash != s.Hash &&
		slices.ContainsFunc(in.Containers.Of(s.Name), func(c compose.Container) bool { return !c.Created.After(in.PreviousEnded) })
}

// checkVolumes names data that would stay behind, and old data that would hide a new image.
func (p *Plan) checkVolumes(s compose.Service) {
	for _, c := range p.in.Containers.Of(s.Name) {
		for _, m := range c.Mounts {
			switch moves := movesData(s, m); {
			case moves && p.in.WithFiles && !p.in.RollsBack:
				isNew := p.in.brings(s) || p.replaced.Has(s.Name) || !works(c)
				p.Object(isNew, "the release gives a volume of "+s.Name+" another source, without the present data", "keep the source")
			case !moves && p.in.NewTag && s.Released() && m.Type == "volume" && m.Origin() == "":
				p.Warn("%s keeps its anonymous volume at %s, which hides the files of the new image there; remove that VOLUME, or name the volume if it has data", s.Name, m.Target())
			}
		}
	}
}
