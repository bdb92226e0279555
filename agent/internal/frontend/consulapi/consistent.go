package consulapi

import (
	"net/http"
	"strings"
)

// checkConsistent refuses a read with ?consistent while the agent may lack changes of other members.
// Status 500 is what Consul answers without a leader. For other sites, markStale decides.
func (q *query) checkConsistent(path string) error {
	if !q.has("consistent") || q.site != "" || method(q.Request) != http.MethodGet || !needsLeader(path) {
		return nil
	}
	if c := &q.view.Load().Confidence; c.MayBeOutdated() {
		return &statusError{http.StatusInternalServerError, c.Distrust()}
	}
	return nil
}

// needsLeader reports whether Consul applies ?consistent to a path. Clients can add that parameter to
// all their requests, also to those about the agent itself.
func needsLeader(path string) bool {
	switch first, _, _ := strings.Cut(path, "/"); first {
	case "kv", "health", "query", "coordinate":
		return true
	case "catalog":
		return path != "catalog/datacenters"
	}
	return false
}
