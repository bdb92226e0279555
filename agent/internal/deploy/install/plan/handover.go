package plan

import (
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
)

// This file finds the ports, volumes and names that pass from one service to another. The objection
// to any other change of a kept container is in replace_or_refuse.go.

// mounts reports whether a service mounts the volume or folder of m, at any path.
func mounts(s compose.Service, m compose.Attachment) bool {
	for _, wanted := range s.Mounts {
		if wanted.Source != "" && wanted.Source == m.Origin() {
			return true
		}
	}
	return false
}

// takesData reports whether a service is about to get the data in a mount of another container.
// It is false if the service already shares that data.
func (in Input) takesData(s compose.Service, m compose.Attachment) bool {
	if !m.HasData() || !mounts(s, m) {
		return false
	}

	sameOrigin := func(has compose.Attachment) bool { return has.Origin() == m.Origin() }
	for _, own := range in.Containers.Of(s.Name) {
		inUse := own.Runs() || in.isAwaitedOneShot(s.Name)
		if inUse && slices.ContainsFunc(own.Mounts, sameOrigin) {
			return false
		}
	}
	return true
}

func takesName(s compose.Service, c compose.Container) bool {
	return s.ContainerName != "" && s.ContainerName == strings.TrimPrefix(c.Name, "/")
}

// takes reports whether a service needs a name, a port or data that a container of another service
// has, and loses with this release.
func (in Input) takes(s compose.Service, c compose.Container) bool {
	if s.Name == c.Service() {
		return false
	}

	var owner compose.Service // stays empty if the release lacks the service of c
	if found := in.Wanted.Named(c.Service()); len(found) > 0 {
		owner = found[0]
	}
	portMoves := func(port uint16) bool { return s.Publishes(port) && !owner.Publishes(port) }
	dataMoves := func(m compose.Attachment) bool { return in.takesData(s, m) && !mounts(owner, m) }
	return takesName(s, c) || slices.ContainsFunc(c.Ports(), portMoves) || slices.ContainsFunc(c.Mounts, dataMoves)
}

// inTheWay reports whether a service that the plan starts needs something of a container.
func (p *Plan) inTheWay(c compose.Container) bool {
	return slices.ContainsFunc(p.in.Wanted, func(s compose.Service) bool {
		action := p.Step(s.Name).Action
		return action != Keep && action != Skip && p.in.takes(s, c)
	})
}

// skipBlocked changes the step of a service to Skip if it needs the port, volume or name of an
// outdated container that is kept. The application and awaited one-shots are never skipped: if the
// application cannot start, the install must fail.
func (p *Plan) skipBlocked() {
	outdated := p.in.Containers.Where(func(c compose.Container) bool { return p.Step(c.Service()).Deviation != "" })
	for i, s := range p.in.Wanted {
		at := slices.IndexFunc(outdated, func(c compose.Container) bool { return p.in.takes(s, c) })
		maySkip := p.Steps[i].Action != Keep && !s.Released() && !p.in.isAwaitedOneShot(s.Name)
		if at < 0 || !maySkip {
			continue
		}

		holder := outdated[at].Service()
		p.Steps[i] = Step{
			Service: s.Name,
			Action:  Skip,
			Reason:  "the outdated container of " + holder + " has its port, volume or name",
		}

		problem := s.Name + " cannot start, because " + p.Steps[i].Reason
		remedy := "replace the container of " + holder
		isNew := p.in.addsOrChanges(s)
		p.Object(force.BlockedService, isNew, problem, remedy)
		p.Drift = append(p.Drift, api.Drift{Part: s.Name, Text: problem, Remedy: remedy + ", and deploy with -restart"})
	}
}

// NameHolders returns the containers that must be renamed once they are stopped, because another
// service gets their container_name.
func (p *Plan) NameHolders() compose.Containers {
	return p.Containers(Stop, Leave).Where(func(c compose.Container) bool {
		stopped := p.Step(c.Service()).Action == Stop || !mayRun(c)
		return stopped && slices.ContainsFunc(p.in.Wanted, func(s compose.Service) bool { return takesName(s, c) })
	})
}
