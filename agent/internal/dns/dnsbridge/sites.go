package dnsbridge

import (
	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/sites"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/dnsserver/zone"
)

// siteZones builds the zones of other sites. It is not safe for concurrent use.
type siteZones struct {
	cfg   zone.Config
	log   hclog.Logger
	rev   uint64 // of the last state, if zones is not nil
	zones map[string]*siteZone
}

type siteZone struct {
	zone     *zone.Zone // nil if the name of the site is too long for the zone
	follower follower
	applied  *view.Snapshot
}

var siteTrust = map[api.SiteState]zone.Trust{
	api.SiteUp:    zone.Trusted,
	api.SiteStale: zone.Doubtful,
	api.SiteDown:  zone.NotReady,
}

// update brings the zone of each other site up to date, and returns these zones with the failover
// routes. It returns nil if the state is that of the last call.
func (s *siteZones) update(state *sites.State) *zone.Sites {
	if s.zones != nil && s.rev == state.Rev {
		return nil
	}

	out := &zone.Sites{Own: state.Datacenter, Zones: map[string]*zone.Zone{}, Routes: map[string]zone.Route{}}
	kept := map[string]*siteZone{}
	for _, site := range state.Sites {
		z := s.zones[site.Name]
		if z == nil {
			z = s.add(site.Name)
		}
		kept[site.Name] = z
		if z.zone == nil {
			continue // the zone could not be created, which add has logged
		}
		if z.applied != site.Snapshot {
			touched := z.follower.touched(site.Snapshot)
			updated := z.follower.update(z.zone, site.Snapshot, touched)
			z.zone = updated.WithTrust(siteTrust[site.State])
			z.applied = site.Snapshot
		}
		out.Zones[site.Name] = z.zone
	}

	// A route names the site that answers for a service, according to its failover rule. Unsure means
	// that an unreachable site may have instances, so that a negative answer may be wrong.
	addRoute := func(name string) {
		route := state.Routes[name]
		out.Routes[zone.Escape(name)] = zone.Route{Site: route.Site, Unsure: route.Unsure}
	}
	for name := range state.Routes {
		addRoute(name)
	}
	for name := range state.Rules {
		addRoute(name) // a service with a rule but without a route stays in this site
	}
	out.Others.Unsure = state.Routes[api.AnyService].Unsure // for all other services

	// A site withholds the services that it does not export, so their absence proves nothing.
	out.Withholds = func(name, service string) bool {
		site := state.Site(name)
		return site != nil && site.Withholds(service)
	}

	s.rev = state.Rev
	s.zones = kept
	return out
}

func (s *siteZones) add(name string) *siteZone {
	z, err := zone.NewSite(s.cfg, name)
	if err != nil {
		s.log.Error("a site gets no DNS names", "site", name, "error", err)
	}
	return &siteZone{zone: z, follower: follower{log: s.log.With("site", name)}}
}
