package plan

import (
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/install/compose"
)

// This file finds the ports, volumes and names that pass from one service to another.

func mounts(s compose.Service, m compose.Attachment) bool {
	for _, wanted := range s.Mounts {
		if wanted.Source != "" && wanted.Source == m.Origin() {
			return true
		}
	}
	return false
}

// takesData is false for a service that already shares the data.
func (in Input) takesData(s compose.Service, m compose.Attachment) bool {
	return m.HasData() && mounts(s, m) && !slices.ContainsFunc(in.Containers.Of(s.Name), func(own compose.Container) bool {
		return (own.Runs() || in.awaited(s.Name)) &&
			slices.ContainsFunc(own.Mounts, func(has compose.Attachment) bool { return has.Origin() == m.Origin() })
	})
}

func takesName(s compose.Service, c compose.Container) bool {
	return s.ContainerName != "" && s.ContainerName == strings.TrimPrefix(c.Name, "/")
}

// takes reports whether a service needs something that a container has, and loses with this
// release.
func (in Input) takes(s compose.Service, c compose.Container) bool {
	var owner compose.Service
	if found := in.Wanted.Named(c.Service()); len(found) > 0 {
		owner = found[0]
	}
	return s.Name != c.Service() && (takesName(s, c) ||
		slices.ContainsFunc(c.Ports(), func(port uint16) bool { return s.Publishes(port) && !owner.Publishes(port) }) ||
		slices.ContainsFunc(c.Mounts, func(m compose.Attachment) bool { return in.takesData(s, m) && !mounts(owner, m) }))
}

// inTheWay reports whether a service that the plan starts needs something of a container.
func (p *Plan) inTheWay(c compose.Container) bool {
	return slices.ContainsFunc(p.in.Wanted, func(s compose.Service) bool {
		action := p.Step(s.Name).Action
		return action != Keep && action != Skip && p.in.takes(s, c)
	})
}

// skipBlocked starts no service on the port or volume of an outdated container that is kept. The
// application is never skipped: if it cannot start, the install must fail.
func (p *Plan) skipBlocked() {
	outdated := p.in.Containers.Where(func(c compose.Container) bool { return p.Step(c.Service()).Deviation != "" })
	for i, s := range p.in.Wanted {
		at := slices.IndexFunc(outdated, func(c compose.Container) bool { return p.in.takes(s, c) })
		if at < 0 || p.Steps[i].Action == Keep || s.Released() || p.in.awaited(s.Name) {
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
		p.Object(p.in.brings(s), problem, remedy)
		p.Drift = append(p.Drift, api.Drift{Part: s.Name, Text: problem, Remedy: remedy + ", and deploy with -restart"})
	}
}

// NameHolders returns the containers that must be renamed once they are stopped, because another
// service gets their container_name.
func (p *Plan) NameHolders() compose.Containers {
	return p.Containers(Stop, Leave).Where(func(c compose.Container) bool {
		return (p.Step(c.Service()).Action == Stop || !mayRun(c)) &&
			slices.ContainsFunc(p.in.Wanted, func(s compose.Service) bool { return takesName(s, c) })
	})
}
