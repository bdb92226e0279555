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

// forCaller returns the Server for a scope and a site, and creates it if needed. A scope limits what
// a token may see, so each scope and site needs a Server with its own cached catalog. A nil scope has
// no limits, and the site "" is this agent's own.
func (s *Server) forCaller(scope *access.Scope, site string) *Server {
	if scope == nil && site == "" {
		return s
	}

	servers := &s.scoped
	key := [2]string{scope.Key(), site}
	servers.mu.Lock()
	defer servers.mu.Unlock()

	if servers.byScope[key] == nil {
		// A full cache starts again empty.
		if servers.byScope == nil || len(servers.byScope) >= access.MaxCachedScopes {
			servers.byScope = map[[2]string]*Server{}
		}
		other := New(s.cfg)
		other.root = s
		if site != "" {
			other.catalog.datacenter = func() string { return site }
		}
		servers.byScope[key] = other
	}
	return servers.byScope[key]
}

// checkScope refuses a request whose answer would be empty because of the scope of the caller's
// token. path is that of the endpoint, without its argument. partial reports whether the answer is a
// list in which the scope may hide names.
func (q *query) checkScope(caller access.Caller, path string) (partial bool, err error) {
	if caller.Scope == nil {
		return false, nil
	}

	// ?node-meta selects by tags, and tags can publish services. Those must be in the scope.
	meta := map[string]string{}
	for _, pair := range q.values["node-meta"] {
		key, value, _ := strings.Cut(pair, ":")
		meta[key] = value
	}
	if err := q.backend.SeeServices(service.OfTags(meta)...); err != nil {
		return false, err
	}

	// limited reports whether the scope hides any name that begins with prefix.
	limited := func(kind access.Kind, prefix string) bool {
		return access.AllowAll(caller, access.See, kind, prefix) != nil
	}

	// The See methods return the refusal if the caller may see nothing of what it asks for.
	switch path {
	case "catalog/services", "health/state/":
		return limited(access.Services, ""), q.backend.SeeAnyService()
	case "catalog/nodes", "catalog/node/", "catalog/node-services/", "health/node/", "agent/services", "agent/checks":
		return limited(access.Services, ""), nil
	case "kv/":
		isList := q.has("recurse") || q.has("keys")
		return isList && limited(access.Entries, q.arg), nil
	case "event/list":
		name := q.values.Get("name")
		return name == "" && limited(access.Events, ""), q.backend.SeeEvents(name)
	}
	return false, nil
}
