package consulapi

import (
	"sync"

	"github.com/gossip/gossip/agent/internal/access"
)

// scopedServers has a Server for each scope, because a Server caches the view of its callers.
type scopedServers struct {
	mu      sync.Mutex
	byScope map[string]*Server
}

// forScope returns the Server for the callers with a scope, which may be nil.
func (s *Server) forScope(scope *access.Scope) *Server {
	if scope == nil {
		return s
	}
	servers, key := &s.scoped, scope.String()
	servers.mu.Lock()
	defer servers.mu.Unlock()
	if servers.byScope[key] == nil {
		if servers.byScope == nil || len(servers.byScope) >= access.MaxCachedScopes {
			servers.byScope = map[string]*Server{}
		}
		servers.byScope[key] = New(s.cfg)
	}
	return servers.byScope[key]
}
