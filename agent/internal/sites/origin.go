package sites

import (
	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
)

// Origin is what the links say about the source of a copy.
type Origin struct {
	// Sample and Store identify the cluster that the copy is from, also while the site is down. They are
	// empty if no link knows it.
	Sample  []uint32
	Store   string
	Screen  bool     // the site runs on other hosts, so its addresses must not be local ones
	Exports []string // the services that the link's token allows; none means all, or too many to list
	// Trusting are the connected gateways that have a source which is not isolated.
	Trusting []string
	// Partial means that the writer follows an isolated agent, which exports only what it reaches.
	Partial   bool
	Tokenless []string // the connected gateways without a token or a client certificate
}

// Withholds reports whether the copy would lack a service even if it ran in the site.
func (o Origin) Withholds(service string) bool {
	return len(o.Exports) > 0 && !access.Covers(o.Exports, service)
}

// originOf describes the cluster from which this site has copied the catalog of another site. Each
// local gateway reports on that in its link. gateways has the state of each link, in the same order.
func originOf(links []link, gateways []api.SiteGateway) (o Origin) {
	var writer link // of the gateway that writes the copy
	var latest link // of the other links that identify a cluster, the one that confirmed the copy last
	for n, l := range links {
		g := gateways[n]
		if g.Writing {
			writer = l
		} else if len(l.Sample) > 0 && l.Confirmed > latest.Confirmed {
			latest = l
		}

		if g.Connected && !l.Isolated {
			o.Trusting = append(o.Trusting, l.gateway)
		}
		if g.Connected && l.Tokenless {
			o.Tokenless = append(o.Tokenless, l.gateway)
		}
		o.Screen = o.Screen || l.Screen
	}

	// A link identifies a cluster by a sample of its members. Prefer the sample of the writer.
	identifying := latest
	if len(writer.Sample) > 0 {
		identifying = writer
	}
	o.Sample = identifying.Sample
	o.Store = identifying.Store
	o.Exports = identifying.Exports
	o.Partial = writer.Isolated
	return o
}
