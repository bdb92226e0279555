package plan

import (
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/install/compose"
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
	if has.Known() && latest.Known() && c.State.StartedAt.After(h.Saved) && has.Settings == latest.Settings {
		has.Files = latest.Files // a start mounts the files again
	}
	return has
}

// At returns a copy that lists the present containers. Its maps are not nil.
func (h History) At(now time.Time, containers compose.Containers) History {
	next := History{now, map[string]compose.Definition{}, map[string]compose.Definition{}, map[string]Resource{}}
	for _, c := range containers {
		next.Containers[c.ID] = h.DefinitionOf(c)
	}
	maps.Copy(next.Services, h.Services)
	maps.Copy(next.Resources, h.Resources)
	return next
}

// OfResources returns the part that outlasts a time without files.
func (h History) OfResources() History { return History{Resources: h.Resources} }

// Disagrees reports whether a project differs from the latest one in a way that could refuse it.
// Then the caller should Rebase.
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

// Rebase takes the project of the latest install, as the present Compose resolves it. So another
// version of Compose is no change. It also fills in what earlier versions of gossip have not saved.
// h is from At.
func (h History) Rebase(present compose.Services, resources []compose.Resource, containers compose.Containers) {
	rebased := func(has, before, after string) string {
		if has == before {
			return after
		}
		return has
	}
	for _, s := range present {
		before := h.Services[s.Name]
		for _, id := range containers.Of(s.Name).IDs() {
			if !h.Containers[id].Known() && present.Await(s.Name, compose.WhenCompleted) {
				continue // 0.6.0 has kept the container of a changed one-shot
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
		h.Resources[r.String()] = Resource{rebased(known.Has, known.Latest, r.Digest), r.Digest, known.Identity}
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
