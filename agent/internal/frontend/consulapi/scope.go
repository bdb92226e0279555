package consulapi

import (
	"sync"

	"github.com/gossip/gossip/agent/internal/access"
)

// scopedServers has a Server for each scope and site, because a Server caches the view of its callers.
type scopedServers struct {
	mu      sync.Mutex
	byScope map[[2]string]*Server
}

// forCaller returns the Server for the callers with a scope, which may be nil. site is "" for this one.
func (s *Server) forCaller(scope *access.Scope, site string) *Server {
	if scope == nil && site == "" {
		return s
	}
	servers, key := &s.scoped, [2]string{scope.Key(), site}
	servers.mu.Lock()
	defer servers.mu.Unlock()
	if servers.byScope[key] == nil {
		if servers.byScope == nil || len(servers.byScope) >= access.MaxCachedScopes {
			servers.byScope = map[[2]string]*Server{}
		}
		other := New(s.cfg)
		if other.root = s; site != "" {
			other.catalog.datacenter = site
		}
		servers.byScope[key] = other
	}
	return servers.byScope[key]
}
