package setup

import (
	"fmt"
	"slices"

	"github.com/gossip/gossip/lbsync/internal/haproxy/conf"
)

// checkStatistics returns an error if the plan sets up a backend or frontend that inherits HAProxy's
// statistics page. No line turns that page off again. A command that changes nothing exposes nothing
// new, so it still succeeds.
func (h *haproxyPlanner) checkStatistics() error {
	if h.backendMode == modeTCP || (!h.main.differs() && !h.daemonConfig.differs()) {
		return nil
	}

	inherited := []conf.Section{h.inheritedDefaults(h.generated.path)}
	sections := conf.Parse(string(h.main.next))
	for i, s := range sections {
		if slices.Contains(conf.Binds([]conf.Section{s}), h.at) {
			inherited = append(inherited, conf.Defaults(sections[:i]))
		}
	}
	if slices.ContainsFunc(inherited, exposesStatistics) {
		return fmt.Errorf("%s would inherit the `stats` lines of a defaults section, so its clients would get "+
			"the statistics page of haproxy; move these lines to a listen section with a private address", h.Name)
	}
	return nil
}

// exposesStatistics reports whether a section shows the page to all clients, or in place of each page
// of the service. Any stats line turns it on.
func exposesStatistics(s conf.Section) bool {
	return s.Has("stats", "uri", "/") || (s.Has("stats") && !s.Has("stats", "auth"))
}
