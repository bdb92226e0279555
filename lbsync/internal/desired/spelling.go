package desired

import (
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
)

// This file applies service.Query to the members.

// Spelled returns the Spec with ExactCase if a member has the exact name of the service. Evaluate and
// Explain do that by themselves.
func (spec Spec) Spelled(members []api.Member) Spec {
	for i := 0; i < len(members) && !spec.ExactCase; i++ {
		spec.ExactCase = spec.isSpelledBy(&members[i])
	}
	return spec
}

// spelled is Spec.Spelled for the members of the index.
func (x *Index) spelled(spec Spec) Spec {
	if !spec.ExactCase {
		spec.ExactCase = slices.ContainsFunc(x.offerers.byService[strings.ToLower(spec.Published)], spec.isSpelledBy)
	}
	return spec
}

func (spec Spec) isSpelledBy(m *api.Member) bool {
	unusedSite := m.Site != "" && !spec.Failover
	return spec.Published != "" && !unusedSite && service.Spells(spec.Published, m.Tags, m.Registered)
}

// respell reports whether a member has got or lost the exact name of the service. That also concerns
// a Spec that does not select the member.
func (c Changes) respell(spec Spec) bool {
	for pair := range slices.Chunk(c.members.all, 2) {
		if spec.isSpelledBy(pair[0]) != spec.isSpelledBy(pair[1]) {
			return true
		}
	}
	return false
}
