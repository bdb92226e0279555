package desired

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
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
	return cmp.Or(checkName(nodeName(m)), checkName(m.Site))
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

// Remote returns the number of selected servers in other sites.
func (r Result) Remote() (n int) {
	for _, s := range r.Servers {
		if s.Selected() && s.Site != "" {
			n++
		}
	}
	return n
}
