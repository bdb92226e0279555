package plan

import (
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
)

// History says which definitions the containers, networks and volumes of a host have. Docker
// cannot: the hash in its labels ignores the content of files, and changes with the version of
// Compose. Without it, a database that -force has kept would count as up to date from the next
// release on.
//
// An install saves it before the first change, so it also holds after an interruption.
type History struct {
	Saved time.Time `json:"saved"`
	// Containers has those that existed at that time, by their IDs.
	Containers map[string]compose.Definition `json:"containers,omitempty"`
	// Services has the definitions of all later containers, which that install or the user has created
	// from its files. It includes the services of earlier releases that may still run.
	Services  map[string]compose.Definition `json:"services,omitempty"`
	Resources map[string]Resource           `json:"resources,omitempty"` // by kind and name
}

// DefinitionOf returns what a container has now.
func (h History) DefinitionOf(c compose.Container) compose.Definition {
	latest := h.Services[c.Service()]
	has, listed := h.Containers[c.ID]
	if !listed {
		return latest
	}

	sameSettings := has.Known() && has.Settings == latest.Settings
	if sameSettings && c.State.StartedAt.After(h.Saved) {
		has.Files = latest.Files // a start mounts the files again
	}
	return has
}

// At returns a copy that lists the present containers. Its maps are not nil.
func (h History) At(now time.Time, containers compose.Containers) History {
	next := History{
		Saved:      now,
		Containers: map[string]compose.Definition{},
		Services:   map[string]compose.Definition{},
		Resources:  map[string]Resource{},
	}
	for _, c := range containers {
		next.Containers[c.ID] = h.DefinitionOf(c)
	}
	maps.Copy(next.Services, h.Services)
	maps.Copy(next.Resources, h.Resources)
	return next
}

// OfResources returns only the networks and volumes, whose history outlasts installs without files.
func (h History) OfResources() History { return History{Resources: h.Resources} }

// Disagrees reports whether a project differs from the latest one in a way that could refuse it.
// Then the caller should Rebase. Only then does the installer resolve the present files again, so
// an ordinary install needs no further call of Compose.
func (h History) Disagrees(wanted compose.Services, resources []compose.Resource) bool {
	for _, s := range wanted.Except(wanted.Replaced().Names()...) {
		latest, listed := h.Services[s.Name]
		if wanted.Await(s.Name, compose.WhenCompleted) { // a new migration script must not prolong the drain
			latest.Files = s.Definition.Files
		}
		if listed && latest != s.Definition {
			return true
		}
	}

	return len(h.Services) == 0 || slices.ContainsFunc(resources, func(r compose.Resource) bool {
		known, listed := h.Resources[r.String()]
		return listed && known.Latest != r.Digest
	})
}

// Rebase updates the saved digests, so that another version of Compose does not look like a change.
// present and resources are the project of the latest install, as the present Compose resolves it.
// Rebase also fills in what earlier versions of gossip have not saved. It changes the maps of h,
// which must be a result of At.
func (h History) Rebase(present compose.Services, resources []compose.Resource, containers compose.Containers) {
	// before and after are the digests of the same definition, by the former and the present
	// Compose. A saved digest that was up to date stays so, and an outdated digest stays outdated.
	rebased := func(saved, before, after string) string {
		if saved == before {
			return after
		}
		return saved
	}

	for _, s := range present {
		before := h.Services[s.Name]
		for _, id := range containers.Of(s.Name).IDs() {
			if !h.Containers[id].Known() && present.Await(s.Name, compose.WhenCompleted) {
				// Version 0.6.0 kept the container of a changed one-shot, so its definition stays
				// unknown.
				continue
			}
			h.Containers[id] = compose.Definition{
				Settings: rebased(h.Containers[id].Settings, before.Settings, s.Definition.Settings),
				Files:    rebased(h.Containers[id].Files, before.Files, s.Definition.Files),
			}
		}
		h.Services[s.Name] = s.Definition
	}

	for _, r := range resources {
		known := h.Resources[r.String()]
		h.Resources[r.String()] = Resource{
			Has:      rebased(known.Has, known.Latest, r.Digest),
			Latest:   r.Digest,
			Identity: known.Identity,
		}
	}
}

// History returns what to save before the plan is carried out. A container with an unknown
// definition counts as up to date from then on, so that the next change is noticed.
func (p *Plan) History() History {
	h := p.in.History.At(p.in.History.Saved, p.in.Containers)
	clear(h.Services)
	for _, name := range p.Containers(Keep, Stop, Remove).Services() {
		h.Services[name] = p.in.History.Services[name]
	}

	for _, s := range p.in.Wanted {
		h.Services[s.Name] = s.Definition
		for _, id := range p.in.Containers.Of(s.Name).IDs() {
			if !h.Containers[id].Known() && !p.Step(s.Name).Action.Creates() {
				h.Containers[id] = s.Definition
			}
		}
	}
	return h
}
