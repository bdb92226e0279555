package desired

import (
	"maps"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/service"
	"github.com/gossip/gossip/lbsync/internal/instance"
)

// This file has what is special about the nodes of other sites. The agent adds them with the name
// NODE@SITE, and expresses the failover rule in the priorities: see api.WatchRequest.Failover.

// Dropped is why the agent no longer lists a node of another site, as a clause.
const Dropped = "the failover rule does not use its site now, or its instance is gone"

// nodeName returns the name that a member has in its own site.
func nodeName(m api.Member) string {
	if m.Site == "" {
		return m.Name
	}
	return strings.TrimSuffix(m.Name, "@"+m.Site)
}

// siteSuffix returns the end of the names of a member's servers.
func siteSuffix(m api.Member) string {
	if m.Site == "" {
		return ""
	}
	return "." + m.Site
}

func checkMember(m api.Member) error {
	if m.Site == "" {
		return checkName(m.Name)
	}
	if err := checkName(nodeName(m)); err != nil {
		return err
	}
	return checkName(m.Site)
}

// Site returns the site whose servers get the traffic, where "" is this one. ok is false if no server
// gets any.
func (r Result) Site() (site string, ok bool) {
	i := slices.IndexFunc(r.Servers, func(s Server) bool { return s.Selected() && !s.Backup })
	if i < 0 {
		return "", false
	}
	return r.Servers[i].Site, true
}

// dropLaterSites limits the backups to one other site. For example, if a service fails over to "us"
// and then "asia", and the local site has the traffic, only the servers of "us" stay as backups. A
// site without a selected instance is skipped. The members of later sites count as left, as if the
// agent had dropped them.
func (r *Result) dropLaterSites() {
	var activeSite string
	hasTraffic := func(s Server) bool { return s.decision.Traffic == service.TrafficActive }
	if i := slices.IndexFunc(r.Servers, hasTraffic); i >= 0 {
		activeSite = r.Servers[i].Site
	}

	// The standby server with the best priority is in the next site of the failover rule.
	standby := func(s Server) bool { return s.Selected() && s.Site != "" && s.Site != activeSite }
	var next *Server
	for i, s := range r.Servers {
		if standby(s) && (next == nil || s.priority() < next.priority()) {
			next = &r.Servers[i]
		}
	}
	if next == nil {
		return
	}
	nextSite := next.Site

	later := func(s Server) bool { return standby(s) && s.Site != nextSite }
	if !slices.ContainsFunc(r.Servers, later) {
		return
	}

	r.Members = maps.Clone(r.Members) // other services share it
	for _, s := range r.Servers {
		if later(s) {
			r.Members[s.Member] = instance.Left
		}
	}
	r.Servers = slices.DeleteFunc(r.Servers, later)
}

// Remote returns the number of selected servers in other sites.
func (r Result) Remote() (n int) {
	for _, s := range r.Servers {
		if s.Selected() && s.Site != "" {
			n++
		}
	}
	return n
}
