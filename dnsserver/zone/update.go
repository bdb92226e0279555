package zone

import (
	"maps"
	"slices"
	"strings"
)

// Update returns the zone after the changes. If a member occurs twice, the last change counts. If
// no query could see a difference, it returns z itself. Otherwise it increments the serial, and
// that of each reverse zone that changed. The zone keeps the maps and slices of members, so the
// caller must not modify them.
func (z *Zone) Update(changes []Change) *Zone {
	u := &update{
		zone:           z,
		cfg:            z.cfg,
		members:        z.members.edit(),
		names:          z.names.edit(),
		typed:          z.typed.edit(),
		servers:        z.servers.edit(),
		labelConflicts: z.labelConflicts,
		nearGroups:     z.nearGroups,
		services:       make(map[string]*Service),
		groups:         make(map[string]*groupChanges),
		pointers:       make(map[pointer]*groupChanges),
	}
	for _, c := range changes {
		u.change(c)
	}
	if !u.changed {
		return z
	}
	u.finishGroups()

	next := &Zone{
		cfg:            z.cfg,
		origin:         z.origin,
		serial:         nextSerial(z.serial),
		ns:             z.ns,
		trust:          z.trust,
		labelConflicts: u.labelConflicts,
		problems:       z.problems,
		sites:          z.sites,
		nearGroups:     u.nearGroups,
	}
	if u.renamed { // names may have changed, so the cached problems with names are outdated
		next.problems = new(problemCache)
	}
	next.members, _ = u.members.done()
	next.names, _ = u.names.done()
	next.typed, _ = u.typed.done()
	next.servers, _ = u.servers.done()

	hosts := next.nameServers()
	primary := next.primary()
	next.setApex(hosts, primary)
	next.reverse = u.finishReverse(hosts, primary)
	next.alt = withApex(z.alt, next.serial, hosts, primary)
	return next
}

// update is the state of one call of Update.
type update struct {
	zone              *Zone // the previous generation
	cfg               *settings
	members           *treeEdit[*node]
	names             *treeEdit[Name]
	typed             *treeEdit[claim]
	servers           *treeEdit[*Host]
	labelConflicts    map[string][]*node
	ownLabelConflicts bool                      // labelConflicts was copied and may be modified
	groups            map[string]*groupChanges  // by key
	pointers          map[pointer]*groupChanges // the same for PTR records
	services          map[string]*Service       // by name; see share
	nearGroups        int                       // see Zone
	changed           bool
	renamed           bool // names of members or services may have changed
}

// change adds, replaces or removes one member. That can also change the labels of members whose
// names differ from its name only in case.
func (u *update) change(c Change) {
	old, _ := u.members.get(c.Name)
	if c.Member == nil && old == nil {
		return // there is nothing to remove
	}
	if c.Member != nil && old != nil {
		if applied := u.applyStateChange(old, c.Member); applied {
			return // only the states of instances had changed
		}
		if old.matches(c.Member) {
			return // no answer would change
		}
	}
	u.changed = true
	u.renamed = true

	label := MemberLabel(c.Name)
	if label == "" {
		// The member gets no name of its own, but it is still in the groups of its services.
		u.replace(old, u.buildNode(c, "", old))
		return
	}

	// Members whose names differ only in case, such as "web" and "Web", claim the same label. List
	// these claimants before and after the change.
	before := u.claimants(label)
	var after []*node
	for _, n := range before {
		if n.name != c.Name {
			after = append(after, n)
		}
	}
	if n := u.buildNode(c, label, old); n != nil {
		after = append(after, n)
	}

	// The first claimant gets the label. The others get labels with escaped capitals, so that each SRV
	// target stands for one member.
	slices.SortFunc(after, compareClaimants)
	for i, n := range after {
		want := label
		if i > 0 {
			want, _ = exactLabel(n.name)
		}
		if n.label != want {
			after[i] = n.relabelled(u.cfg, want)
		}
	}

	// Remove the replaced nodes first, because their successors may have the same names.
	for _, n := range before {
		if !slices.Contains(after, n) {
			u.unlink(n)
		}
	}
	for _, n := range after {
		if !slices.Contains(before, n) {
			u.link(n)
		}
	}
	u.setLabelConflicts(label, after)
}

// compareClaimants orders the members that claim a label. Their status does not count: a failure
// must not give a member's name to another.
func compareClaimants(a, b *node) int {
	// A member whose name is the digest of another one keeps that name.
	hasDigest := func(n *node) bool { return len(Escape(n.name)) > maxLabel }
	switch {
	case hasDigest(a) == hasDigest(b):
		return compareSpellings(a.name, b.name)
	case hasDigest(a):
		return 1
	}
	return -1
}

// compareSpellings orders names that differ only in case: all lower case first, then by bytes.
func compareSpellings(a, b string) int {
	aLower := a == strings.ToLower(a)
	bLower := b == strings.ToLower(b)
	if aLower != bLower {
		if aLower {
			return -1
		}
		return 1
	}
	return strings.Compare(a, b)
}

// buildNode builds the node for a change, or returns nil if the change removes the member.
func (u *update) buildNode(c Change, label string, old *node) *node {
	if c.Member == nil {
		return nil
	}
	m := *c.Member
	m.Name = c.Name
	n := newNode(u.cfg, &m, label, old)
	n.services = u.share(m.Services, old)
	return n
}

// share returns copies of services. Most instances of a service are equal, and so have one copy for
// all members of an update. old may be nil.
func (u *update) share(services []Service, old *node) []*Service {
	shared := make([]*Service, len(services))
	for i := range services {
		s := &services[i]
		if old != nil && i < len(old.services) && old.services[i].equal(s) {
			shared[i] = old.services[i]
			continue
		}

		shared[i] = u.services[s.Name]
		if shared[i] == nil || !shared[i].equal(s) {
			shared[i] = new(*s)
			u.services[s.Name] = shared[i]
		}
	}
	return shared
}

// claimants returns the members that claim a label. The first one has it.
func (u *update) claimants(label string) []*node {
	at, ok := u.names.get(key(label, nodeLabel))
	if !ok {
		return nil
	}
	return append([]*node{at.source.(*node)}, u.labelConflicts[label]...)
}

// setLabelConflicts stores the claimants of a label.
func (u *update) setLabelConflicts(label string, claimants []*node) {
	if len(claimants) < 2 && len(u.labelConflicts[label]) == 0 {
		return
	}
	if !u.ownLabelConflicts {
		u.ownLabelConflicts = true
		u.labelConflicts = maps.Clone(u.labelConflicts)
		if u.labelConflicts == nil {
			u.labelConflicts = make(map[string][]*node)
		}
	}
	if len(claimants) < 2 {
		delete(u.labelConflicts, label)
		return
	}
	u.labelConflicts[label] = claimants[1:]
}

// relabelled returns the node with another label.
func (n *node) relabelled(cfg *settings, label string) *node {
	next := newNode(cfg, &Member{
		Name:       n.name,
		Addrs:      n.addrs,
		HostName:   n.aliasOf,
		Tags:       n.tags,
		Services:   n.serviceValues(),
		Nameserver: n.nameserver,
		Live:       n.live,
		Down:       n.down,
		Flapping:   n.flapping,
		Near:       n.near,
		Stale:      n.stale,
	}, label, n)
	next.services = n.services
	return next
}

// replace replaces a node without a label.
func (u *update) replace(old, now *node) {
	if old != nil {
		u.unlink(old)
	}
	if now != nil {
		u.link(now)
	}
}

// unlink removes the node from all names and groups.
func (u *update) unlink(n *node) {
	u.members.delete(n.name)
	u.servers.delete(n.name)
	if n.label != "" {
		u.setNode(n, Name{})
		u.names.delete(key(nsPrefix + n.label))
	}
	for k := range n.groups() {
		changesOf(u.groups, k).set(n.name, nil)
	}
	for _, o := range n.offers {
		if o.browse != nil {
			u.names.delete(o.instanceKey())
		}
	}
	for _, p := range u.zone.pointers(n.host) {
		changesOf(u.pointers, p).set(n.name, nil)
	}
}

// link adds the node to its names and groups.
func (u *update) link(n *node) {
	u.members.set(n.name, n)
	if n.label != "" {
		u.setNode(n, Name{shapeNode, n})
	}

	// Each live name server gets the name ns-NODE. This agent always gets it, because the SOA record
	// refers to it.
	serves := n.nameserver && n.live
	if n.nsHost != nil && (serves || n.name == u.cfg.self) {
		u.names.set(key(nsPrefix+n.label), Name{shapeHost, n.nsHost})
		if serves {
			u.servers.set(n.name, n.nsHost)
		}
	}

	// Add the node to the groups of its services and tags, to DNS-SD, and to the reverse zones.
	for k, p := range n.groups() {
		changesOf(u.groups, k).set(n.name, p)
	}
	for _, o := range n.offers {
		if o.browse != nil {
			u.names.set(o.instanceKey(), Name{shapeInstance, o.browse})
		}
	}
	for _, p := range u.zone.pointers(n.host) {
		changesOf(u.pointers, p).set(n.name, n.tagEntry)
	}
}

func (o offer) instanceKey() string { return key(o.entry.host.label(), "_"+o.label, tcpLabel) }

// groupChanges are the new entries of members in a group, oldest first. nil removes a member.
type groupChanges []item[*entry]

func (c *groupChanges) set(member string, p *entry) { *c = append(*c, item[*entry]{member, p}) }

// final returns the last change of each member, ordered by name. It overwrites c.
func (c *groupChanges) final() []item[*entry] {
	all := *c
	slices.SortStableFunc(all, func(a, b item[*entry]) int { return strings.Compare(a.key, b.key) })
	last := all[:0]
	for i, change := range all {
		if i+1 == len(all) || all[i+1].key != change.key {
			last = append(last, change)
		}
	}
	return last
}

// changesOf returns the changes of a group, which may be extended.
func changesOf[K comparable](groups map[K]*groupChanges, key K) *groupChanges {
	g, ok := groups[key]
	if !ok {
		g = new(groupChanges)
		groups[key] = g
	}
	return g
}

// finishGroups applies the collected changes to each group, which is the set of members behind a name
// such as web.service. For a service it also updates the other names of the same group, such as
// _web._tcp.service (RFC 2782) and _web._tcp (DNS-SD), and the DNS-SD list of services.
func (u *update) finishGroups() {
	list := newServiceList(u.cfg)
	if n, ok := u.names.get(serviceListKey); ok {
		list.labels = n.source.(*serviceList).labels
	}
	services := list.labels.edit()

	for k, changes := range u.groups {
		var before *group
		if n, ok := u.names.get(k); ok {
			before = n.source.(*group)
		}

		rest, isService := strings.CutPrefix(k, string(serviceKey))
		if !isService {
			// VALUE.KEY.tag or ADDRESS.addr. Both have only address records.
			g := &group{policy: &u.cfg.defaultPolicy}
			if strings.HasPrefix(k, key(addrLabel)) {
				g.policy = &u.cfg.nodePolicy
			}
			if changed := g.edit(before, changes.final()); changed {
				u.setGroup(k, shapeTag, g)
			}
			continue
		}

		// SERVICE.service, with or without a tag.
		label, tag, _ := strings.Cut(rest, "\x00")
		g := &group{
			policy:         u.cfg.policyFor(label),
			instanceSuffix: "._" + label + "." + tcpLabel + "." + u.cfg.origin.text,
		}
		if changed := g.edit(before, changes.final()); !changed {
			continue
		}
		u.countNearGroup(before, g)
		u.setGroup(k, shapeService, g)

		// The other forms begin with _SERVICE.
		if tag != "" {
			u.setRFC2782(label, strings.TrimSuffix(tag, "\x00"), g)
			continue
		}
		u.setGroup(key("_"+label, tcpLabel, serviceLabel), shapeRFC2782, g)
		u.setGroup(key("_"+label, udpLabel, serviceLabel), shapeRFC2782, g)
		if len(label) >= maxLabel {
			continue // the records of DNS-SD have the escaped name, which has no room for the underscore
		}
		u.setGroup(key("_"+label, tcpLabel), shapeBrowse, g)
		if g.hasInstances() {
			services.set(label, true)
		} else {
			services.delete(label)
		}
	}

	if labels, changed := services.done(); changed {
		list.labels = labels
		u.names.set(serviceListKey, Name{shapePointers, list})
	}
}

// setRFC2782 sets the name _SERVICE._TAG.service, if the tag can have one.
func (u *update) setRFC2782(label, tag string, g *group) {
	isProtocol := tag == "tcp" || tag == "udp"   // _tcp and _udp are the service with all tags
	isMemberTag := strings.Contains(tag, "\x00") // two labels: KEY and VALUE
	if !isProtocol && !isMemberTag {
		u.setGroup(key("_"+label, "_"+tag, serviceLabel), shapeRFC2782, g)
	}
}

// setGroup stores a group at a name. An empty group deletes the name.
func (u *update) setGroup(key string, shape shape, g *group) {
	var n Name
	if g.entries.len() > 0 {
		n = Name{shape, g}
	}
	u.names.set(key, n)
	u.setTyped(key, shape == shapeRFC2782 || shape == shapeBrowse, n)
}

// finishReverse returns the reverse zones after the update. A zone gets a new generation only if its
// PTR records, its name servers (hosts) or its primary have changed.
func (u *update) finishReverse(hosts []*Host, primary *Host) []*Zone {
	names := u.changedPointers()
	reverse := slices.Clone(u.zone.reverse)
	for i, old := range reverse {
		sameServers := slices.Equal(old.ns.NS, hosts) && old.soa.SOA.Primary == primary.Name
		if names[i] == nil && sameServers {
			continue
		}

		next := *old
		next.serial = nextSerial(old.serial)
		if own, ok := names[i][""]; ok {
			// A zone for a single address has its PTR records at its origin, whose key is "". setApex
			// builds that name, and takes the records from next.ptr.
			next.ptr, _ = own.source.(*group)
			delete(names[i], "")
		}
		next.names, _ = old.names.with(sortedItems(names[i]))
		next.setApex(hosts, primary)
		reverse[i] = &next
	}
	return reverse
}

// changedPointers rebuilds the group of members behind each PTR name that has changes. For each
// reverse zone, it returns the changed names by their key. A zero Name means that the name is deleted.
func (u *update) changedPointers() []map[string]Name {
	byZone := make([]map[string]Name, len(u.zone.reverse))
	for p, changes := range u.pointers {
		before := u.zone.reverse[p.zone].pointerGroup(p.key)
		g := &group{policy: &u.cfg.nodePolicy}
		if changed := g.edit(before, changes.final()); !changed {
			continue
		}
		g.active = upTo(rankExcluded) // members that are leaving keep their PTR records

		var name Name
		if g.entries.len() > 0 {
			name = Name{shapePointers, g}
		}
		if byZone[p.zone] == nil {
			byZone[p.zone] = map[string]Name{}
		}
		byZone[p.zone][p.key] = name
	}
	return byZone
}

// pointerGroup returns the members behind the PTR name with the key k in a reverse zone, or nil.
func (z *Zone) pointerGroup(k string) *group {
	if n, ok := z.names.get([]byte(k)); ok && k != "" {
		return n.source.(*group)
	}
	return z.ptr // set only in a zone for a single address, whose PTR name is its origin
}
