package reconcile

import (
	"net/netip"
	"slices"

	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// overdue returns the verdict on a drain whose servers may still have sessions after drain.timeout.
// busy says which. A request in progress only ends late, but a session of a TCP service takes new
// writes for ever. So such a drain waits until the load balancer has closed the sessions.
//
// If the load balancer cannot close them, an update goes on, because its restart ends them. A drain
// for manual work is not confirmed.
func (t targetState) overdue(s config.Service, servers []pool.Server, busy string, forUpdate bool) verdict {
	if s.TCP && t.cfg.PassesTCP(s.Name) {
		closes := t.cfg.ClosesSessions(s.Name)
		if closes && !t.hasClosed(s.Name, servers) {
			return verdict{waits: busy}
		}
		if !closes && !forUpdate {
			return verdict{waits: busy + ", which gossip-lbsync cannot close; restart their clients or the load balancer"}
		}
	}
	return verdict{warning: busy + " after drain.timeout"}
}

// hasClosed reports whether the load balancer was found without TCP sessions to the servers.
func (t targetState) hasClosed(service string, servers []pool.Server) bool {
	return !slices.ContainsFunc(servers, func(s pool.Server) bool {
		return !slices.Contains(t.actual.Closed[service], netip.AddrPortFrom(s.Addr, s.Port))
	})
}
