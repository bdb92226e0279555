package plan

import (
	"slices"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/install/observe"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
)

// This file decides about the containers of services that the release lacks.

// decideAbsent decides about a Compose service that has containers on this host, but is not in the
// release: they are stopped, removed or left running. The first case that fits applies.
//
// Stopping a container with data can raise an objection, which makes a deploy refuse unless it has
// -force. in.WithFiles means that the install brings or removes project files, and not only a tag.
func (p *Plan) decideAbsent(name string) Step {
	in := p.in
	own := p.in.Containers.Of(name)
	step := func(action Action, reason string) Step { return Step{Service: name, Action: action, Reason: reason} }
	const lacking = "the project no longer has it"
	objectToStop := func() {
		const isNew = true
		p.Object(force.RemovedService, isNew, "the project lacks "+name+", whose container has data", "keep the service")
	}

	attempted := len(in.Attempted.Of(name)) > 0 // this deploy has created a container of it
	switch {
	case attempted && in.RollsBack && in.WithFiles:
		// The container may have the secrets of the failed release.
		return step(Remove, "the failed deploy has created it")
	case !slices.ContainsFunc(own, mayRun):
		return step(Leave, "it is stopped")
	case attempted && in.FromSnapshot:
		// The host returns to saved settings from before the deploy.
		return step(Stop, "the failed deploy has created it")
	case slices.ContainsFunc(own, in.hasRelease):
		// It runs an earlier release, and old code must not continue to take jobs. A deploy of files
		// objects only if the container has data that it does not share with the application.
		if in.WithFiles && in.Deploys() && slices.ContainsFunc(own, in.hasOwnData) {
			objectToStop()
		}
		return step(Stop, lacking)
	case !in.managed(name) && !slices.ContainsFunc(own, in.renamed):
		// The user has started it, and no service takes over its data.
		return step(Leave, "no release has had it")
	case !slices.ContainsFunc(own, hasData) && in.managed(name):
		// An earlier release has brought it, and it has no data. In all later cases, it has data.
		return step(Stop, lacking)
	case slices.ContainsFunc(own, p.inTheWay):
		objectToStop()
		return step(Stop, "another service needs its port, volume or name")
	case in.Forced, in.Refuses && in.Previous.Has(name):
		// The user has accepted the stop with -force, or this deploy drops the service and can
		// refuse.
		objectToStop()
		return step(Stop, lacking)
	}

	// The install cannot refuse, or an earlier release has dropped the service.
	p.Warn("the release lacks %s, but its container has data, and was kept", name)
	return Step{
		Service:   name,
		Action:    Keep,
		Reason:    "the release lacks it, but it has data",
		Deviation: observe.Obsolete,
	}
}

// mayRun reports whether a container runs, or Docker may start it at the next boot.
func mayRun(c compose.Container) bool {
	return c.Runs() || compose.RestartsAlways(c.HostConfig.RestartPolicy.Name)
}

// managed reports whether an earlier release had a service.
func (in Input) managed(name string) bool {
	_, known := in.History.Services[name]
	return in.WithFiles && (known || in.Previous.Has(name))
}

func hasData(c compose.Container) bool {
	return slices.ContainsFunc(c.Mounts, compose.Attachment.HasData)
}

// hasOwnData reports whether a container has data that the application does not also mount, as it
// does its uploads.
func (in Input) hasOwnData(c compose.Container) bool {
	return slices.ContainsFunc(c.Mounts, func(m compose.Attachment) bool {
		return m.HasData() && !slices.ContainsFunc(in.Wanted.Released(), func(s compose.Service) bool { return mounts(s, m) })
	})
}

// removedFromFiles reports whether the service of a container was removed from the Compose files.
// It is false if the user may have started the container with a profile, or from another file.
func (in Input) removedFromFiles(c compose.Container) bool {
	if in.Declared == nil || in.Declared.Has(c.Service()) {
		return false
	}
	isOtherFile := func(file string) bool { return !slices.Contains(in.ComposeFiles, file) }
	return !slices.ContainsFunc(c.Files(), isOtherFile)
}

// hasRelease reports whether a container has the image of an earlier release.
func (in Input) hasRelease(c compose.Container) bool {
	if slices.Contains(in.Released, c.Service()) {
		return true
	}
	return in.removedFromFiles(c) && slices.Contains(in.ReleaseImages, c.Config.Image)
}

// renamed reports whether a service is about to start with the data of a container, at the same
// path. That also counts without files, because two databases on one volume destroy it.
func (in Input) renamed(c compose.Container) bool {
	if !in.removedFromFiles(c) {
		return false
	}

	for _, s := range in.Wanted {
		if s.Released() || in.isAwaitedOneShot(s.Name) {
			continue
		}
		for _, m := range c.Mounts {
			writesSamePath := s.Mounts[m.Target()] == compose.Mount{Source: m.Origin()}
			if writesSamePath && in.takesData(s, m) {
				return true
			}
		}
	}
	return false
}
