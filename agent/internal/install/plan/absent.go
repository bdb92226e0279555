package plan

import (
	"slices"

	"github.com/gossip/gossip/agent/internal/install/compose"
	"github.com/gossip/gossip/agent/internal/install/observe"
)

// This file decides about the containers of services that the release lacks.

// decideAbsent takes the first case that fits.
func (p *Plan) decideAbsent(name string) Step {
	in, own := p.in, p.in.Containers.Of(name)
	step := func(action Action, reason string) Step { return Step{Service: name, Action: action, Reason: reason} }
	const lacking = "the project no longer has it"
	object := func() {
		p.Object(true, "the project lacks "+name+", whose container has data", "keep the service")
	}
	attempted := len(in.Attempted.Of(name)) > 0
	switch {
	case attempted && in.RollsBack && in.WithFiles: // it may have the secrets of that release
		return step(Remove, "the failed deploy has created it")
	case !slices.ContainsFunc(own, mayRun):
		return step(Leave, "it is stopped")
	case attempted && in.FromSnapshot:
		return step(Stop, "the failed deploy has created it")
	case slices.ContainsFunc(own, in.hasRelease): // old code must not continue to take jobs
		if in.WithFiles && in.Deploys() && slices.ContainsFunc(own, in.hasOwnData) {
			object()
		}
		return step(Stop, lacking)
	case !in.managed(name) && !slices.ContainsFunc(own, in.renamed):
		return step(Leave, "no release has had it")
	case !slices.ContainsFunc(own, hasData) && in.managed(name):
		return step(Stop, lacking)
	case slices.ContainsFunc(own, p.inTheWay):
		object()
		return step(Stop, "another service needs its port, volume or name")
	case in.Forced, in.Refuses && in.Previous.Has(name):
		object()
		return step(Stop, lacking)
	}
	p.Warn("the release lacks %s, but its container has data, and was kept", name)
	return Step{
		Service:   name,
		Action:    Keep,
		Reason:    "the release lacks it, but it has data",
		Deviation: observe.Obsolete,
	}
}

// mayRun includes a container that Docker starts at the next boot.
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

// hasOwnData leaves out what the application also mounts, such as its uploads.
func (in Input) hasOwnData(c compose.Container) bool {
	return slices.ContainsFunc(c.Mounts, func(m compose.Attachment) bool {
		return m.HasData() && !slices.ContainsFunc(in.Wanted.Released(), func(s compose.Service) bool { return mounts(s, m) })
	})
}

// leftTheFiles is false if the user may have started a container with a profile, or from another
// file.
func (in Input) leftTheFiles(c compose.Container) bool {
	return in.Declared != nil && !in.Declared.Has(c.Service()) &&
		!slices.ContainsFunc(c.Files(), func(file string) bool { return !slices.Contains(in.ComposeFiles, file) })
}

// hasRelease reports whether a container has the image of an earlier release.
func (in Input) hasRelease(c compose.Container) bool {
	return slices.Contains(in.Released, c.Service()) || in.leftTheFiles(c) && slices.Contains(in.ReleaseImages, c.Config.Image)
}

// renamed reports whether a service is about to start with the data of a container, at the same
// path. That also counts without files, because two databases on one volume destroy it.
func (in Input) renamed(c compose.Container) bool {
	return in.leftTheFiles(c) && slices.ContainsFunc(in.Wanted, func(s compose.Service) bool {
		return !s.Released() && !in.awaited(s.Name) && slices.ContainsFunc(c.Mounts, func(m compose.Attachment) bool {
			return in.takesData(s, m) && s.Mounts[m.Target()] == compose.Mount{Source: m.Origin()}
		})
	})
}
