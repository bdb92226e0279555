package sites

import (
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/sites/failover"
)

// CanFailOver reports whether a service in lower case would go to another site without local instances.
func (s *State) CanFailOver(name string) bool {
	rule, ruled := s.Rules.For(name)
	if !ruled {
		return false
	}
	const localHealthy = 0
	const away = false
	return failover.Choose(rule, s.candidates(name), localHealthy, away).Site != ""
}

// HasRule reports whether a failover rule applies to a service in lower case.
func (s *State) HasRule(name string) bool {
	_, ruled := s.Rules.For(name)
	return ruled
}

// AnyUp reports whether another site is up.
func (s *State) AnyUp() bool {
	return slices.ContainsFunc(s.Sites, func(site *Site) bool { return site.State == api.SiteUp })
}
