package consulapi

import (
	"strings"
	"sync"

	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/service"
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
		other.root = s
		if site != "" {
			other.catalog.datacenter = site
		}
		servers.byScope[key] = other
	}
	return servers.byScope[key]
}

// checkScope refuses a request whose answer would be empty because of the caller's scope. partial
// reports whether the list of the endpoint with this path may lack names.
func (q *query) checkScope(caller access.Caller, path string) (partial bool, err error) {
	if caller.Scope == nil {
		return false, nil
	}
	meta := map[string]string{}
	for _, pair := range q.values["node-meta"] {
		key, value, _ := strings.Cut(pair, ":")
		meta[key] = value
	}
	if err := q.backend.SeeServices(service.OfTags(meta)...); err != nil {
		return false, err
	}
	limited := func(kind access.Kind, prefix string) bool {
		return access.AllowAll(caller, access.See, kind, prefix) != nil
	}
	switch path {
	case "catalog/services", "health/state/":
		return limited(access.Services, ""), q.backend.SeeAnyService()
	case "catalog/nodes", "catalog/node/", "catalog/node-services/", "health/node/", "agent/services", "agent/checks":
		return limited(access.Services, ""), nil
	case "kv/":
		return (q.has("recurse") || q.has("keys")) && limited(access.Entries, q.arg), nil
	case "event/list":
		name := q.values.Get("name")
		return name == "" && limited(access.Events, ""), q.backend.SeeEvents(name)
	}
	return false, nil
}
