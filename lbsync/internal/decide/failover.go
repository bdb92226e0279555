package decide

import (
	"github.com/gossip/gossip/agent/x/suggest"
	"github.com/gossip/gossip/lbsync/internal/desired"
	"github.com/gossip/gossip/lbsync/internal/instance"
	"github.com/gossip/gossip/lbsync/internal/pool"
)

// Failover is the status of a service with failover.
type Failover struct {
	Site    string `json:"site,omitempty"`    // the other site that has the traffic
	Remote  int    `json:"remote_servers"`    // selected servers in other sites, including backups
	Warning string `json:"warning,omitempty"` // why a failover is not possible
}

// failover returns the failover status, or nil for a service without failover.
func (s *service) failover(view View, want desired.Result) *Failover {
	if !s.cfg.Spec.Failover {
		return nil
	}
	f := &Failover{Remote: want.Remote()}
	f.Site, _ = want.Site()
	switch {
	case view.NoSites:
		f.Warning = "the agent runs Serf, so only local servers are used; replace it with a gossip agent"
	case f.Remote == 0 && !view.Unnamed: // init sets failover also in a cluster without sites
		f.Warning = "no other site can take over: " + s.cfg.Spec.Published + " has no failover rule, or no site of the rule " +
			"has a usable instance; see `" + suggest.Command("gossip failover list") + "` and `" +
			suggest.Command("gossip sites") + "`"
	}
	return f
}

// route is the site that has the traffic of a service. The zero value means that no site has a server
// for it: then servers stay as they are.
//
// A route depends on the servers and not on the setting, so that the servers of other sites also go
// after failover was turned off.
type route struct {
	site  string
	known bool
}

func routeOf(want desired.Result) route {
	site, known := want.Site()
	return route{site, known}
}

// bypasses reports whether the traffic belongs to another site than that of a server.
func (r route) bypasses(srv pool.Server) bool { return r.known && srv.Site != r.site }

// standby reports whether a server is in another site that has no traffic. Guards do not count it:
// otherwise a large site would allow the removal of all local servers.
func (r route) standby(srv pool.Server) bool { return srv.Site != "" && r.bypasses(srv) }

// demote adjusts a server that is not selected any more, and whose site does not have the traffic.
// kept means that failed_grace or a guard keeps it. Such a server may still pass the checks of the
// load balancer, so it becomes a backup and takes no traffic from the selected site. Each backup
// moves to level 1, because with a third level HAProxy would use only one backup until the server
// is gone.
func (r route) demote(srv pool.Server, kept bool) pool.Server {
	if r.bypasses(srv) && (kept || srv.Backup) {
		srv.Backup = true
		srv.Level = 1
	}
	return srv
}

// lastResort reports whether a server of another site must stay although the agent has dropped it. The
// agent also drops a site that the gateways cannot reach, which the load balancer may still do.
func (s *service) lastResort(r route, i *tracked) bool {
	dropped := i.Ask == instance.Left || i.Ask == instance.Vanished
	servesRemotely := i.Server.Site != "" && i.Traffic()
	needsServer := !r.known && s.cfg.Spec.Failover && !s.cfg.Guard.AllowEmpty
	return dropped && servesRemotely && needsServer
}

// switchesSite reports whether the traffic moves to another site. That does not wait for more changes.
func (s *service) switchesSite(r route) bool {
	for _, i := range s.instances {
		if i.Traffic() && !i.Server.Backup && r.bypasses(i.Server) {
			return true
		}
	}
	return false
}

func siteName(site string) string {
	if site == "" {
		return "the local site"
	}
	return "site " + site
}
