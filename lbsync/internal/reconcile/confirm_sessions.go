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
// If they cannot be closed, or stay because no other server works, an update goes on: its restart
// ends them. A drain for manual work is not confirmed.
func (t targetState) overdue(s config.Service, servers []pool.Server, busy string, forUpdate bool) verdict {
	if s.TCP && t.cfg.PassesTCP(s.Name) {
		closes := t.cfg.ClosesSessions(s.Name)
		stay := forUpdate && !hasAll(t.fenced, servers)
		if closes && !stay && !hasAll(t.actual.Closed[s.Name], servers) {
			return verdict{waits: busy}
		}
		if !closes && !forUpdate {
			return verdict{waits: busy + ", which gossip-lbsync cannot close; restart their clients or the load balancer"}
		}
	}
	return verdict{warning: busy + " after drain.timeout"}
}

// hasAll reports whether the address of each server is in the list.
func hasAll(list []netip.AddrPort, servers []pool.Server) bool {
	return !slices.ContainsFunc(servers, func(s pool.Server) bool {
		return !slices.Contains(list, s.AddrPort())
	})
}
