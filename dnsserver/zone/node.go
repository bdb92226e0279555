package zone

import (
	"cmp"
	"iter"
	"maps"
	"net/netip"
	"slices"
)

// node holds the names and record sets of one member. It is immutable, and shares what did not
// change with its predecessor.
type node struct {
	name           string
	label          string       // "" if the member has no name of its own
	addrs          []netip.Addr // also while the member is down
	aliasOf        string       // Member.HostName
	tags           map[string]string
	services       []*Service // equal ones are shared between members, see update.share
	nameserver     bool
	live           bool
	down           bool
	flapping       bool
	near           bool
	stale          bool
	namesAreLabels bool // the name of each service is its label

	host      *Host      // LABEL.node; never nil
	nsHost    *Host      // ns-LABEL; nil if the label is too long
	alias     *RRset     // the CNAME record at LABEL.node; nil without one
	txt       *RRset     // TXT record set with the tags
	tagLabels []labelTag // tags that have DNS labels, ordered by key
	offers    []offer    // services that have a DNS label, ordered by it
	targets   []*entry   // hosts of services that have an address or host name of their own
	tagEntry  *entry     // for groups by tag
}

// labelTag is a tag as DNS labels.
type labelTag struct{ key, value string }

// offer is a service that one member offers, with all its instances on that member.
type offer struct {
	label  string
	entry  *entry
	tagged []taggedEntry // ordered by tag
	browse *instanceSets // the records for DNS-SD; nil if clients cannot connect
}

// taggedEntry has the instances with a tag.
type taggedEntry struct {
	label string // of the tag
	entry *entry
}

// newNode builds the node of a member with this label. old is its previous version, or nil. Parts
// that have not changed are taken from old, because changes are found by comparing pointers. The
// caller sets the field services.
func newNode(cfg *settings, m *Member, label string, old *node) *node {
	if old == nil {
		old = &node{}
	}
	ttl := cfg.nodeTTL
	if m.Stale {
		ttl = min(ttl, MaxStaleTTL)
	}
	n := &node{
		name:       m.Name,
		label:      label,
		addrs:      m.Addrs,
		aliasOf:    m.HostName,
		alias:      newAlias(m, ttl),
		tags:       m.Tags,
		nameserver: m.Nameserver,
		live:       m.Live && !m.Down,
		down:       m.Down,
		flapping:   m.Flapping,
		near:       m.Near,
		stale:      m.Stale && !m.Down,
		txt:        &RRset{Type: TypeTXT, TTL: ttl},
	}

	n.setHosts(cfg, m, ttl, old)
	n.setTags(old)

	// Names such as VALUE.KEY.tag list members, not services. There the member counts as one instance.
	itself := instance{host: n.host, types: addrTypes(n.addrs...)}
	if !n.live {
		itself.rank = rankExcluded
	}
	n.tagEntry = n.newEntry([]instance{itself}, old.tagEntry)

	n.offers = n.newOffers(cfg, m.Services, old)
	n.namesAreLabels = !slices.ContainsFunc(m.Services, func(s Service) bool { return !isLabel(s.Name) })
	return n
}

// setHosts sets the member's addresses under its two names: NODE.node in n.host, and ns-NODE in
// n.nsHost. If they have not changed, it takes them from old, the previous version of the node.
func (n *node) setHosts(cfg *settings, m *Member, ttl uint32, old *node) {
	a, aaaa := normalAddrs(m)
	sameLabelAndTTL := old.host != nil && old.label == n.label && old.stale == n.stale
	if sameLabelAndTTL && old.host.hasAddrs(a, aaaa) {
		n.host = old.host
		n.nsHost = old.nsHost
		return
	}

	n.host = &Host{
		A:    &RRset{Type: TypeA, TTL: ttl, Stale: n.stale, Addrs: a},
		AAAA: &RRset{Type: TypeAAAA, TTL: ttl, Stale: n.stale, Addrs: aaaa},
	}
	if n.label == "" {
		return // the member has no name in the zone
	}
	n.host.escaped = n.label
	n.host.Name = n.hostName(cfg.origin) + "." + nodeLabel + "." + cfg.origin.text
	if l := nsPrefix + n.label; len(l) <= maxLabel {
		n.nsHost = &Host{Name: l + "." + cfg.origin.text, A: n.host.A, AAAA: n.host.AAAA}
	}
}

// setTags sets the TXT records and the DNS labels for the member's tags. If they have not changed, it
// takes them from old, the previous version of the node.
func (n *node) setTags(old *node) {
	sameStatus := old.down == n.down && old.stale == n.stale
	if old.txt != nil && sameStatus && maps.Equal(old.tags, n.tags) {
		n.txt = old.txt
		n.tagLabels = old.tagLabels
		return
	}

	// A member that is down has no TXT records, but the names of its tags still exist.
	if !n.down {
		n.txt.TXT = tagTexts(n.tags)
	}
	n.txt.Stale = n.stale
	n.tagLabels = labelTags(n.tags)
}

// hasAddrs reports whether the host has exactly these IPv4 and IPv6 addresses, in this order.
func (h *Host) hasAddrs(a, aaaa []netip.Addr) bool {
	return slices.Equal(h.A.Addrs, a) && slices.Equal(h.AAAA.Addrs, aaaa)
}

// newOffers groups the member's instances by the DNS label of their service, and returns one offer
// for each label, in order. Service names that differ only in case share a label, and names that are
// too long for DNS in both forms are left out. Parts that have not changed are taken from old, the
// previous version of the node.
func (n *node) newOffers(cfg *settings, services []Service, old *node) []offer {
	services = normalServices(services, n.live)
	all := make([]labelled, 0, len(services))
	for i := range services {
		name := services[i].Name
		if l, ok := groupLabel(name); ok && (len(l) <= maxLabel || cfg.origin.fits(key(name, serviceLabel))) {
			all = append(all, labelled{l, &services[i]})
		}
	}
	slices.SortStableFunc(all, func(a, b labelled) int { return cmp.Compare(a.label, b.label) })

	// Count the labels first, so that the slice has no unused capacity.
	count := 0
	for range byLabel(all) {
		count++
	}
	offers := make([]offer, 0, count)
	for l, group := range byLabel(all) {
		var was offer
		if i, ok := old.findOffer(l); ok {
			was = old.offers[i]
		}

		instances := make([]instance, len(group))
		for i, s := range group {
			instances[i] = n.newInstance(cfg, s.Service, old)
		}
		o := offer{label: l, entry: n.newEntry(instances, was.entry)}
		o.tagged = n.newTagged(group, o.entry, was.tagged)

		// DNS-SD lists the offer if clients can connect, and NODE._SERVICE._tcp is a valid name.
		roomForUnderscore := len(l) < maxLabel
		if o.entry.connectable(upTo(rankKept)) && roomForUnderscore && cfg.origin.fits(o.instanceKey()) {
			o.browse = was.browse
			if was.entry != o.entry || old.txt != n.txt {
				o.browse = &instanceSets{policy: cfg.policyFor(l), entry: o.entry, tags: n.txt}
			}
		}
		offers = append(offers, o)
	}
	return offers
}

// labelled is a service with the label of its name.
type labelled struct {
	label string
	*Service
}

// byLabel yields the services of each label. They must be ordered by it.
func byLabel(services []labelled) iter.Seq2[string, []labelled] {
	return func(yield func(string, []labelled) bool) {
		start := 0
		for end := 1; start < len(services); end++ {
			if end < len(services) && services[end].label == services[start].label {
				continue
			}
			if !yield(services[start].label, services[start:end]) {
				return
			}
			start = end
		}
	}
}

func (n *node) findOffer(label string) (int, bool) {
	return slices.BinarySearchFunc(n.offers, label, func(o offer, label string) int {
		return cmp.Compare(o.label, label)
	})
}

// matches reports whether newNode would return an equal node for the member.
func (n *node) matches(m *Member) bool {
	if !n.sameHost(m) || len(n.services) != len(m.Services) {
		return false
	}

	have := normalServices(n.serviceValues(), n.live)
	want := normalServices(m.Services, n.live)
	return slices.EqualFunc(have, want, func(a, b Service) bool { return a.equal(&b) })
}

func (n *node) serviceValues() []Service {
	values := make([]Service, len(n.services))
	for i, s := range n.services {
		values[i] = *s
	}
	return values
}

// sameHost reports whether the member is unchanged in everything except its services.
func (n *node) sameHost(m *Member) bool {
	a, aaaa := normalAddrs(m)
	live := m.Live && !m.Down
	stale := m.Stale && !m.Down
	sameStatus := n.live == live && n.down == m.Down && n.flapping == m.Flapping && n.stale == stale
	sameAddrs := n.host.hasAddrs(a, aaaa) && addrTypes(n.addrs...) == addrTypes(m.Addrs...)
	sameRole := n.nameserver == m.Nameserver && n.near == m.Near
	return sameStatus && sameAddrs && n.aliasOf == m.HostName && sameRole && maps.Equal(n.tags, m.Tags)
}

func (n *node) hasKey(key string) bool {
	return slices.ContainsFunc(n.tagLabels, func(p labelTag) bool { return p.key == key })
}

// labelTags returns the tags that have DNS labels.
func labelTags(tags map[string]string) []labelTag {
	var pairs []labelTag
	for _, k := range sortedKeys(tags) {
		kl, ok1 := groupLabel(k)
		vl, ok2 := groupLabel(tags[k])
		if ok1 && ok2 {
			pairs = append(pairs, labelTag{kl, vl})
		}
	}
	// Keys that differ only in case can result in equal pairs.
	slices.SortFunc(pairs, func(a, b labelTag) int {
		return cmp.Or(cmp.Compare(a.key, b.key), cmp.Compare(a.value, b.value))
	})
	return slices.Compact(pairs)
}

// normalServices returns the services in order, without fields that no answer shows. So equal
// results mean equal answers.
func normalServices(all []Service, live bool) []Service {
	services := slices.Clone(all)
	for i := range services {
		if s := &services[i]; s.Drain || !live {
			// The address, and whether there is a port, decide which of the empty answers are Down.
			*s = Service{
				Name:     s.Name,
				Address:  s.Address,
				Resolved: s.Resolved,
				Port:     min(s.Port, 1),
				Tags:     s.Tags,
				Drain:    true,
			}
		}
	}
	slices.SortStableFunc(services, func(a, b Service) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Port, b.Port), cmp.Compare(a.Address, b.Address))
	})
	return services
}

// normalAddrs returns the IPv4 and IPv6 addresses, sorted and without duplicates.
func normalAddrs(m *Member) (a, aaaa []netip.Addr) {
	if m.Down {
		return nil, nil
	}
	for _, addr := range m.Addrs {
		addr = addr.Unmap().WithZone("")
		switch {
		case addr.Is4():
			a = append(a, addr)
		case addr.Is6():
			aaaa = append(aaaa, addr)
		}
	}
	return sortedAddrs(a), sortedAddrs(aaaa)
}

func sortedAddrs(addrs []netip.Addr) []netip.Addr {
	slices.SortFunc(addrs, netip.Addr.Compare)
	return slices.Compact(addrs)
}

func sortedKeys[V any](m map[string]V) []string {
	return slices.Sorted(maps.Keys(m))
}
