package doctor

import (
	"fmt"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/system/codes"
	"github.com/gossip/gossip/agent/internal/system/phrase"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Addresses describes the addresses of the services in this site.
type Addresses struct {
	Loopback []string // instances that only their own host can use
	WAN      bool     // a member has a WAN address
}

// serviceAddresses reports instances that clients cannot use because of their address, in this site
// and in others. It also warns about links to other sites that have no token, and so copy all services.
func (l *Local) serviceAddresses() (found []api.Finding) {
	if len(l.Addresses.Loopback) > 0 {
		found = append(found, api.Finding{
			Check:  "services",
			Level:  api.LevelWarn,
			Code:   codes.LoopbackInstances,
			Text:   "clients on other hosts cannot use instances with a loopback address: " + phrase.Some(l.Addresses.Loopback),
			Remedy: "register them with an address that other hosts can reach; without an address, they use their member's",
		})
	}

	for _, site := range l.Sites {
		if len(site.Refused) > 0 {
			var names []string
			for _, r := range site.Refused {
				names = append(names, r.Service)
			}
			first := site.Refused[0]
			found = append(found, api.Finding{
				Check: checkSites,
				Level: api.LevelFault,
				Code:  codes.SiteAddresses,
				Text: fmt.Sprintf("%s has instances of %s that get no traffic, such as on %s: %s",
					site.Name, phrase.Some(names), first.Node, first.Reason),
				Remedy: "set advertise_addr_wan on those hosts, or tagged_addresses.wan in those services; " +
					"if both sites share a service, register it as an external one in both",
			})
		}

		if len(site.Tokenless) > 0 {
			found = append(found, api.Finding{
				Check: checkSites,
				Level: api.LevelWarn,
				Code:  codes.SiteTokenless,
				Text: fmt.Sprintf("all services of %s are copied, because the link has no token on %s",
					site.Name, phrase.Some(site.Tokenless)),
				Remedy: "create a token with `" +
					suggest.Command("gossip token new -service NAME") +
					"` in that site, and set token_file in the block",
			})
		}
	}
	return found
}
