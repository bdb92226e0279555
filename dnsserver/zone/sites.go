package zone

import (
	"bytes"
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"
)

// With WithSites, a zone also has these names. They are computed for each query; see Delegations.
//
//	NAME.SITE              any name below service, node, addr, tag, _tcp or query, in another site or in this one
//	SERVICE.query          SERVICE.service, in the site that its Route names
//	_SERVICE._tcp.query    the same in the form of RFC 2782; _udp likewise

const queryLabel = "query"

// Sites has the other sites of a zone. It must not be modified after WithSites.
type Sites struct {
	// Own is the name of this site in lower case; "" means Config.Datacenter.
	Own string
	// Zones are by the name of the site. They come from NewSite. The answers of one that is Doubtful are
	// marked as stale.
	Zones map[string]*Zone
	// Routes are by the name of a service after Escape.
	Routes map[string]Route
	Others Route // of the services without one
	// Unknown means that there may be sites and routes that the zone lacks. Their names are Unsure.
	Unknown bool
	// Withholds reports whether the zone of a site would lack the Label of a service even if that ran
	// there. Its names are Unsure. It may be nil.
	Withholds func(site, service string) bool
}

// Route is where the name SERVICE.query leads.
type Route struct {
	Site string // "" is this site
	// Unsure means that an unreachable site may have instances, so that a negative answer may be wrong.
	Unsure bool
}

// NewSite returns an empty zone for the members of another site, below the zone of cfg.
func NewSite(cfg Config, name string) (*Zone, error) {
	cfg.Origin = name + "." + cfg.Origin
	cfg.Datacenter = name
	cfg.Self = ""
	cfg.Reverse = nil
	cfg.Alt = nil
	z, err := New(cfg)
	if err != nil {
		return nil, err
	}

	policies := []*policy{&z.cfg.defaultPolicy}
	for _, p := range z.cfg.services {
		policies = append(policies, p)
	}
	for _, p := range policies {
		if p.order == OrderNearest { // distances are known only for the members of this site
			p.order = OrderRandom
		}
	}
	return z, nil
}

// WithSites returns the zone with other sites. Update keeps them. The serial grows only if the
// Delegations differ from those of an earlier call.
func (z *Zone) WithSites(sites Sites) *Zone {
	sites.Own = cmp.Or(sites.Own, z.cfg.datacenter)
	next := *z
	next.sites = &sites
	if z.sites != nil && !slices.Equal(z.computedLabels(), next.computedLabels()) {
		return next.advance(z.serial, z.nameServers(), z.primary())
	}
	return &next
}

// Delegations yields NS records for query and for each site. A copy of the zone lacks the names below
// them. With these records, a secondary refers to the name servers instead of denying such a name.
func (z *Zone) Delegations() iter.Seq2[string, *RRset] {
	return func(yield func(string, *RRset) bool) {
		for _, label := range z.computedLabels() {
			if !yield(label+"."+z.origin.text, z.ns) {
				return
			}
		}
	}
}

// computedLabels returns the labels of Delegations in order.
func (z *Zone) computedLabels() []string {
	if z.sites == nil {
		return nil
	}
	labels := slices.Collect(maps.Keys(z.sites.Zones))
	if z.knowsSites() {
		labels = append(labels, z.sites.Own)
	}
	labels = slices.DeleteFunc(labels, func(label string) bool { return label == "" || isKind([]byte(label)) })
	labels = append(labels, queryLabel)
	slices.Sort(labels)
	return slices.Compact(labels)
}

// HasSites reports whether the zone has other sites.
func (z *Zone) HasSites() bool { return z.sites != nil && len(z.sites.Zones) > 0 }

func (z *Zone) knowsSites() bool { return z.sites != nil && !z.sites.Unknown }

// isKind reports whether a label is one that sites have names below.
func isKind(label []byte) bool {
	switch string(label) {
	case serviceLabel, nodeLabel, addrLabel, tagLabel, queryLabel:
		return true
	}
	return false
}

// inUnknownSite reports whether a name that was not found may belong to a site or a route that this
// server does not know. Such a name must not get NXDOMAIN: resolvers cache that, and do not ask
// their next server, which may know the name.
func (z *Zone) inUnknownSite(rel []byte) bool {
	if z.sites == nil {
		return false
	}
	site, rest := cutLabel(rel)
	if isKind(site) {
		// The name has no site. Only names below "query" depend on routes.
		return z.sites.Unknown && string(site) == queryLabel
	}

	// Names in a site have the form NAME.KIND.SITE or _SERVICE._TAG.SITE.
	kind, rest := cutLabel(rest)
	validSite := !bytes.HasPrefix(site, []byte("_"))
	validKind := isKind(kind) || bytes.HasPrefix(kind, []byte("_"))
	if len(rest) == 0 || !validSite || !validKind {
		return false
	}

	// A resolver's search list makes names such as web.service.gossip.gossip, in which the origin of
	// a zone looks like a site. These must get NXDOMAIN: after SERVFAIL, musl would not try the next name.
	isOrigin := func(other *Zone) bool { return other.origin.contains(rel) }
	return !isOrigin(z) && !slices.ContainsFunc(z.alt, isOrigin)
}

// cutLabel splits a key into its first label, which is the last one of the name, and the rest.
func cutLabel(key []byte) (label, rest []byte) {
	label, rest, _ = bytes.Cut(key, []byte{0})
	return label, rest
}

// site returns the zone of the site that a key begins with, and the rest of the key.
func (z *Zone) site(rel []byte) (site *Zone, rest []byte, found bool) {
	label, rest := cutLabel(rel)
	if z.sites == nil {
		if string(label) == z.cfg.datacenter {
			return z, rest, true
		}
		return z, rel, false
	}

	if string(label) == z.sites.Own {
		return z, rest, true
	}
	if site := z.sites.Zones[string(label)]; site != nil {
		return site, rest, true
	}
	return z, rel, false
}

// routeQuery applies failover to a name of the form SERVICE.query. site is the zone that the name asks
// for, and rel is the name's key there. It returns the zone of the site that serves the service, and
// the key of SERVICE.service to look up there. For other names, it returns site and rel unchanged.
func (z *Zone) routeQuery(site *Zone, rel []byte) (*Zone, []byte) {
	label, name := cutLabel(rel)
	if !z.knowsSites() || string(label) != queryLabel {
		return site, rel
	}

	// The name is SERVICE, or _SERVICE._tcp as in RFC 2782.
	name = z.escapeQuery(site, name)
	service, rest := cutLabel(name)
	if isProtocolLabel(service) {
		service, rest = cutLabel(rest)
		service = bytes.TrimPrefix(service, []byte("_"))
	}
	if len(rest) > 0 { // a route is for all instances, not for those with a tag
		return site, rel
	}

	// A name that asks for another site gets that site, without failover.
	if site == z {
		site = z.servingSite(service)
	}
	return site, slices.Concat(serviceKey, name)
}

func isProtocolLabel(label []byte) bool {
	return string(label) == tcpLabel || string(label) == udpLabel
}

// escapeQuery returns the key of SERVICE or _SERVICE._tcp with the escaped name of the service, if
// the key has its typed name. A route needs the escaped name before it is known which site answers.
func (z *Zone) escapeQuery(site *Zone, name []byte) []byte {
	typed := strings.TrimSuffix(text(string(name), ""), ".")
	prefix := "" // what precedes the service in the key
	if protocol, _ := cutLabel(name); isProtocolLabel(protocol) {
		prefix = string(protocol) + "\x00_"
		typed = strings.TrimPrefix(strings.TrimSuffix(typed, "."+string(protocol)), "_")
	}

	isService := func(label string) bool {
		_, routed := z.sites.Routes[label]
		_, stored := site.names.get([]byte(key(label, serviceLabel)))
		return routed || stored
	}
	if escaped := Escape(typed); escaped != typed && !isService(typed) && isService(escaped) {
		return []byte(prefix + escaped + "\x00")
	}
	return name
}

// servingSite returns the zone of the site to which the failover route of a service leads.
func (z *Zone) servingSite(service []byte) *Zone {
	route, routed := z.sites.Routes[string(service)]
	if !routed {
		route = z.sites.Others
	}
	if route.Unsure {
		return z.WithTrust(Doubtful) // answer from this site, but deny nothing
	}
	if other := z.sites.Zones[route.Site]; other != nil {
		return other
	}
	return z
}

// lookupSite answers for the names NAME.SITE and SERVICE.query. rel is the key relative to the main
// zone. It reports false for all other names.
func (z *Zone) lookupSite(rel []byte, t Type) (Result, bool) {
	site, rel, hasSite := z.site(rel)
	if label, _ := cutLabel(rel); !hasSite && string(label) != queryLabel {
		return Result{}, false
	}

	site, rel = z.routeQuery(site, rel)
	kind, _ := cutLabel(rel)
	var r Result
	switch {
	case len(rel) == 0:
		r.Outcome = NoData // the name of the site itself
	case site.trust == NotReady:
		r.Outcome = Unsure // the members of that site are not known yet
	case (isKind(kind) && string(kind) != queryLabel) || string(kind) == tcpLabel:
		// An ordinary name, such as a node or a service. routeQuery has translated each valid query.
		r = site.lookupStored(site, rel, t)
		r.Answer = z.fromSite(site, r.Answer)
		if r.Outcome == NXDomain && z.withheld(site, rel) {
			r = Result{Outcome: Unsure} // the site does not export the service, but may run it
		}
	default:
		r.Outcome = NXDomain
	}
	r.Zone = z
	return r, true
}

// withheld reports whether a key names a service that the zone of another site would lack even if
// the service ran there (Sites.Withholds).
func (z *Zone) withheld(site *Zone, rel []byte) bool {
	kind, rest := cutLabel(rel)
	if string(kind) == tcpLabel { // DNS-SD has the form of RFC 2782, without "service"
		kind, rest = []byte(serviceLabel), rel
	}
	if site.origin == z.origin || z.sites.Withholds == nil || string(kind) != serviceLabel {
		return false
	}

	service, rest := cutLabel(rest)
	if bytes.HasPrefix(service, []byte("_")) { // a protocol or a tag
		service, _ = cutLabel(rest)
	}
	if len(service) == 0 {
		return false
	}
	service = bytes.TrimPrefix(service, []byte("_"))
	return z.sites.Withholds(site.cfg.datacenter, string(service))
}

// fromSite marks the records of another site as stale if it is Doubtful. set may be nil. Marking each
// member would take as long as building the zone.
func (z *Zone) fromSite(site *Zone, set *RRset) *RRset {
	if set == nil || site.origin == z.origin || site.trust != Doubtful {
		return set
	}
	return &RRset{
		Type:    set.Type,
		TTL:     min(set.TTL, MaxStaleTTL),
		Stale:   true,
		Order:   set.Order,
		Answers: set.Answers,
		Addrs:   set.Addrs,
		SRV:     set.SRV,
		TXT:     set.TXT,
		Names:   set.Names,
		Weights: set.Weights,
	}
}
