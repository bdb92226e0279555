package zone

import (
	"cmp"
	"encoding/hex"
	"iter"
	"net/netip"
	"slices"
	"strings"
)

// instance is an instance of a service on a member. In groups by tag or address, it stands for the
// member itself.
type instance struct {
	service        string
	host           *Host
	weight         uint32
	port, priority uint16
	nearMinimum    uint16 // 0 unless it is near and not excluded
	near           bool
	rank           rank
	busy           bool    // it is usable, and Service.Busy
	types          typeSet // of its records while it gets traffic
}

// newInstance returns the instance for one of the member's services, with the rank that decides
// whether it is in answers. An instance that drains or has an invalid address is excluded. old is the
// previous version of the node, whose hosts are reused.
func (n *node) newInstance(cfg *settings, s *Service, old *node) instance {
	i := instance{service: s.Name, host: n.host, near: n.near, rank: rankExcluded, types: n.serviceTypes(s)}
	if s.Drain {
		return i
	}
	i.host = n.target(cfg, s, old)
	if i.host == nil {
		i.host = n.host
		return i
	}

	i.port = s.Port
	i.weight = cmp.Or(s.Share, uint32(s.Weight))
	i.priority = s.Priority
	i.busy = s.Busy && !s.Critical
	switch {
	case s.Critical && s.KeepCritical && s.Late:
		i.rank = rankLate
	case s.Critical && s.KeepCritical:
		i.rank = rankKept // it gets traffic only if no other instance can serve
	case s.Critical:
		// It stays excluded.
	case s.Flapping || n.flapping:
		i.rank = rankFlapping
	default:
		i.rank = rankSteady
	}
	if n.near && i.rank != rankExcluded {
		i.nearMinimum = s.NearMinimum
	}
	return i
}

// addrLabel is the parent of the names for addresses that differ from those of the member:
// 0a000001.addr is 10.0.0.1.
const addrLabel = "addr"

// label returns the label of the member or address, or "" if there is no name.
func (h *Host) label() string {
	if h.escaped != "" {
		return h.escaped
	}
	label, _, _ := strings.Cut(h.Name, ".")
	return label
}

// target returns the host that the records of a service point to, or nil if its address is not
// valid. That is the member's host, unless the service has another address or a host name. Such
// hosts are also added to n.targets.
func (n *node) target(cfg *settings, s *Service, old *node) *Host {
	if s.Address == "" {
		return n.host
	}

	// A host name is used as it is. An IP address gets a name below "addr".
	name := strings.ToLower(strings.TrimSuffix(s.Address, ".")) + "."
	addr, err := netip.ParseAddr(s.Address)
	if err == nil {
		addr = addr.Unmap().WithZone("")
		if slices.Contains(n.host.A.Addrs, addr) || slices.Contains(n.host.AAAA.Addrs, addr) {
			return n.host
		}
		name = hex.EncodeToString(addr.AsSlice()) + "." + addrLabel + "." + cfg.origin.text
	}
	if _, err := ParseName(name); err != nil || addr.IsUnspecified() {
		return nil
	}

	return n.addTarget(n.newTarget(name, addr, s.Resolved), old)
}

// addTarget makes sure that n.targets has a host equal to h, and returns that host. It prefers one
// that this node or its previous version old already has, because changes are found by comparing
// pointers.
func (n *node) addTarget(h *Host, old *node) *Host {
	same := func(p *entry) bool {
		return p.host.Name == h.Name && p.host.A.Stale == n.stale &&
			slices.Equal(p.host.addrs(TypeA), h.addrs(TypeA)) &&
			slices.Equal(p.host.addrs(TypeAAAA), h.addrs(TypeAAAA))
	}
	if i := slices.IndexFunc(n.targets, same); i >= 0 {
		return n.targets[i].host
	}
	if i := slices.IndexFunc(old.targets, same); i >= 0 {
		n.targets = append(n.targets, old.targets[i])
		return old.targets[i].host
	}
	n.targets = append(n.targets, &entry{member: n.name, host: h, instances: []instance{{host: h}}})
	return h
}

// newTarget returns the host for an IP address, or if that is not valid, for a host name.
func (n *node) newTarget(name string, addr netip.Addr, resolved []netip.Addr) *Host {
	ttl := n.host.A.TTL
	h := &Host{
		Name: name,
		A:    &RRset{Type: TypeA, TTL: ttl, Stale: n.stale},
		AAAA: &RRset{Type: TypeAAAA, TTL: ttl, Stale: n.stale},
	}
	switch {
	case !addr.IsValid():
		a, aaaa := normalAddrs(&Member{Addrs: resolved})
		h.resolved = &Host{A: &RRset{Addrs: a}, AAAA: &RRset{Addrs: aaaa}}
	case addr.Is4():
		h.A.Addrs = []netip.Addr{addr}
	default:
		h.AAAA.Addrs = []netip.Addr{addr}
	}
	return h
}

// maxTags is the maximum number of tags of a service that have names.
const maxTags = 64

// serviceTags returns the tags of a service that have DNS labels, each once.
func serviceTags(s *Service) []string {
	var labels []string
	for _, tag := range s.Tags[:min(len(s.Tags), maxTags)] {
		if l, ok := groupLabel(tag); ok {
			labels = append(labels, l)
		}
	}
	slices.Sort(labels)
	return slices.Compact(labels)
}

// newTagged groups this member's instances of one service by their tags, and returns an entry for
// each tag. all is the entry with every instance, and services has their definitions in the same
// order. old is the result for the previous version of the member.
func (n *node) newTagged(services []labelled, all *entry, old []taggedEntry) (tagged []taggedEntry) {
	if len(services) == 1 { // the usual case: the only instance has all tags
		for _, l := range serviceTags(services[0].Service) {
			tagged = append(tagged, taggedEntry{l, all})
		}
		return tagged
	}

	byTag := map[string][]instance{}
	for i, s := range services {
		for _, l := range serviceTags(s.Service) {
			byTag[l] = append(byTag[l], all.instances[i])
		}
	}

	for _, l := range sortedKeys(byTag) {
		// newEntry reuses an existing entry if it is equal. Offer it the entry with every instance if
		// each has this tag, and otherwise the tag's previous entry.
		var reusable *entry
		if slices.Equal(byTag[l], all.instances) {
			reusable = all
		} else if i := slices.IndexFunc(old, func(t taggedEntry) bool { return t.label == l }); i >= 0 {
			reusable = old[i].entry
		}
		tagged = append(tagged, taggedEntry{l, n.newEntry(byTag[l], reusable)})
	}
	return tagged
}

// entry is a member in a group. It is reused as long as it does not change.
type entry struct {
	member    string
	host      *Host // of the member, or of an address of its own
	instances []instance
}

func (n *node) newEntry(instances []instance, old *entry) *entry {
	if old != nil && old.host == n.host && slices.Equal(old.instances, instances) {
		return old
	}
	return &entry{member: n.name, host: n.host, instances: instances}
}

// hosts yields the hosts of the selected instances, each once.
func (p *entry) hosts(sel selection) iter.Seq[*Host] {
	return func(yield func(*Host) bool) {
		for i, s := range p.instances {
			seen := slices.ContainsFunc(p.instances[:i], func(o instance) bool {
				return o.host == s.host && sel.has(o)
			})
			if !seen && sel.has(s) && !yield(s.host) {
				return
			}
		}
	}
}

// connectable reports whether the member has an instance with a port that clients can connect to.
// Only these are listed for DNS-SD.
func (p *entry) connectable(sel selection) bool {
	return p.host.Name != "" &&
		slices.ContainsFunc(p.instances, func(i instance) bool { return i.port != 0 && sel.has(i) })
}
