package haproxy

import (
	"slices"
	"strings"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/route"
)

// denyDotSegments keeps requests inside their route. HAProxy compares a path as the client sends it,
// but the service resolves "/api/../internal" to a page outside of "/api". Services may decode the
// path first, read a backslash as a slash, or end a segment at ";" or "#".
//
// The rule is in each backend, so that existing frontends need no change. It must not use the map:
// "show map" omits a map with hundreds of uses, and routes would no longer change at run time.
const denyDotSegments = `http-request deny deny_status 400 if ` +
	`{ path -m reg -i '(/|%2f|\\|%5c)([.]|%2e){2}(/|%2f|\\|%5c|;|%3b|#|$)' }`

// linesOf returns the configured lines of a backend, and for that of a route also denyDotSegments.
func linesOf(cfg config.Target, be config.Backend) []string {
	if route.NumberOf(cfg.HAProxy.RouteBackend, be.Name) == 0 {
		return be.Lines
	}

	// The rule comes first, so that no "http-request allow" of the user skips it. But HAProxy warns if
	// it precedes a tcp-request rule.
	at := 0
	for i, line := range be.Lines {
		if strings.HasPrefix(strings.TrimSpace(line), "tcp-request") {
			at = i + 1
		}
	}
	return slices.Insert(slices.Clone(be.Lines), at, denyDotSegments)
}
