package desired

import "github.com/gossip/gossip/lbsync/internal/route"

// TagCache has the routes that instances claim. Each claim is a service of its own, so without it, an
// instance with n route tags would be parsed n times. Use it from one goroutine.
//
// It recognises a list of tags by its address, because members are never modified. It keeps these lists
// in memory, so it must not outlive the members.
type TagCache map[tagList]map[string]bool

// tagList identifies the tags of an instance, and the domains for which they were parsed.
type tagList struct {
	first, domains *string
	length         int
}

// WithCache returns the Spec with a cache, which changes no result.
func (spec Spec) WithCache(cache TagCache) Spec {
	spec.cache = cache
	return spec
}

// claimedBy reports whether an instance with these tags claims the route of a Spec with Domains.
func (spec Spec) claimedBy(tags []string) bool {
	if len(tags) == 0 || spec.Route == "" {
		return false
	}

	key := tagList{&tags[0], &spec.Domains[0], len(tags)}
	routes, known := spec.cache[key]
	if !known {
		routes = route.Claimed(tags, spec.Domains)
		if spec.cache != nil {
			spec.cache[key] = routes
		}
	}
	return routes[spec.Route]
}
