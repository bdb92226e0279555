package plan

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/internal/deploy/install/compose"
	"github.com/gossip/gossip/agent/internal/deploy/rollout/force"
)

// This file objects to a container that would start with an empty volume or folder in place of its
// data or its settings.

// checkVolumes objects if the release would leave the data of a service behind. Without files, that
// concerns only the containers that the install creates, because the user manages the others.
func (p *Plan) checkVolumes(s compose.Service, action Action) {
	in := p.in
	if in.RollsBack {
		return
	}

	for _, c := range in.Containers.Of(s.Name) {
		for _, m := range c.Mounts {
			problem := "the release gives a volume of " + s.Name + " another source, without the present data in " + m.Target()
			switch {
			case movesData(s, m) && (in.WithFiles || action.Creates()):
				isNew := in.addsOrChanges(s) || p.replaced.Has(s.Name) || !works(c)
				if !in.Deploys() {
					// A restart must not refuse for a container that stays with its data.
					isNew = action.Creates()
				}
				p.Object(force.MovedVolume, isNew, problem, "keep the source")
			case action.Creates() && in.tagMovesData(s, m):
				const isNew = true
				p.Object(force.MovedVolume, isNew, problem, "replace ${RELEASE} in the source with its present value")
			}
		}
	}
}

// tagMovesData reports whether a mount with data gets another source, because that has ${RELEASE}.
// The volume of a one-shot is exempt, and so is a folder that the user has prepared for the release.
func (in Input) tagMovesData(s compose.Service, m compose.Attachment) bool {
	wanted := s.Mounts[m.Target()]
	source := wanted.SourceOf(in.Release)
	moves := source != wanted.Source && source != m.Origin()
	prepared := m.Type == "bind" && !slices.Contains(in.MissingPaths, source)
	return moves && m.HasData() && !prepared && !in.isAwaitedOneShot(s.Name)
}

// checkReadOnlyMounts objects if a new container mounts a missing path that no service can fill.
// Docker would create an empty folder there.
func (p *Plan) checkReadOnlyMounts(s compose.Service, action Action) {
	if !action.Creates() || s.Replicas == 0 {
		return
	}

	for _, target := range slices.Sorted(maps.Keys(s.Mounts)) {
		path := s.Mounts[target].SourceOf(p.in.Release)
		if slices.Contains(p.in.MissingPaths, path) && !p.in.isWritten(path) {
			const isNew = true
			problem := s.Name + " mounts " + path + " read-only, but that path does not exist"
			p.Object(force.MissingMount, isNew, problem, "correct the path, add the file")
		}
	}
}

// isWritten reports whether a service has a writable mount at, above or below a path of the host.
func (in Input) isWritten(path string) bool {
	within := func(inner, outer string) bool {
		return inner == outer || strings.HasPrefix(inner, outer+string(filepath.Separator))
	}
	for _, s := range in.Wanted {
		for _, m := range s.Mounts {
			source := m.SourceOf(in.Release)
			if !m.ReadOnly && source != "" && (within(path, source) || within(source, path)) {
				return true
			}
		}
	}
	return false
}
