package zone

import (
	"bytes"
	"slices"
)

var serviceKey = []byte(key(serviceLabel))

// splitTags splits the key of VALUE.KEY.VALUE.KEY[...].SERVICE.service into service and tags. rest
// is nil for fewer than two tags: those names are stored.
func splitTags(rel []byte) (base, rest []byte) {
	if !bytes.HasPrefix(rel, serviceKey) {
		return nil, nil
	}
	end := len(serviceKey) + bytes.IndexByte(rel[len(serviceKey):], 0) + 1
	if bytes.Count(rel[end:], []byte{0}) < 3 {
		return nil, nil
	}
	return rel[:end], rel[end:]
}

// lookupTags answers for a service with several member tags, which must all match. base is the key
// of the service. rest has the labels KEY, VALUE, KEY, VALUE and so on, each followed by a zero
// octet. If the last KEY has no VALUE, the name has no records, but exists if a matching member has
// that key. The cost is that of the smallest group of the service with one of the tags.
func (z *Zone) lookupTags(base, rest []byte, t Type) (Outcome, *RRset) {
	// Find the stored group of the service with each single tag.
	var groups []*group
	var policy *policy
	k := append(make([]byte, 0, maxName), base...)
	var keyWithoutValue []byte // a KEY without VALUE
	for len(rest) > 0 {
		size := 1 + bytes.IndexByte(rest, 0)
		if size == len(rest) {
			keyWithoutValue = rest[:size-1]
			break
		}
		size += 1 + bytes.IndexByte(rest[size:], 0) // KEY and VALUE
		k = append(k[:len(base)], rest[:size]...)
		n, ok := z.names.get(k)
		g, isGroup := n.source.(*group)
		if !ok || !isGroup || n.shape != shapeService {
			return NXDomain, nil
		}
		policy = g.policy
		if !slices.Contains(groups, g) {
			groups = append(groups, g)
		}
		rest = rest[size:]
	}

	match := intersection(groups)
	if len(match) == 0 {
		return NXDomain, nil
	}
	if keyWithoutValue == nil {
		return z.answerFromMembers(match, policy, t)
	}

	for _, p := range match {
		if n, _ := z.members.get([]byte(p.member)); n.hasKey(string(keyWithoutValue)) {
			return NoData, nil
		}
	}
	return NXDomain, nil
}

// answerFromMembers answers for a service from a temporary group of the members in match.
func (z *Zone) answerFromMembers(match []*entry, policy *policy, t Type) (Outcome, *RRset) {
	members := make(groupChanges, 0, len(match))
	for _, p := range match {
		members.set(p.member, p)
	}
	g := &group{policy: policy}
	g.edit(nil, members.final())
	n := Name{shapeService, g}
	if set := n.answer(t); set != nil {
		return Success, set
	}
	return z.withoutRecords(n, t), nil
}

// intersection returns the entries that are in all groups, ordered by member. There must be at
// least one group.
func intersection(groups []*group) []*entry {
	slices.SortFunc(groups, func(a, b *group) int { return a.entries.len() - b.entries.len() })
	match := make([]*entry, 0, groups[0].entries.len())
	for _, p := range groups[0].entries.all() {
		match = append(match, p)
	}
	for _, g := range groups[1:] {
		c := cursor[*entry]{leaves: g.entries.leaves}
		kept := match[:0]
		for _, p := range match {
			if _, found := c.seek(p.member); found {
				kept = append(kept, p)
			}
		}
		match = kept
	}
	return match
}

// groupsOf yields the keys of a node's groups: services, services with one tag of the service or of
// the member, tags, and addresses of services. It skips names that are too long.
// The names with tags are tested in lookup_test.go.
func (u *update) groupsOf(n *node) func(yield func(string, *entry) bool) {
	return func(yield func(string, *entry) bool) {
		for _, o := range n.offers {
			if !u.offerGroups(n, o, yield) {
				return
			}
		}
		for _, p := range n.tagLabels {
			if k := key(p.value, p.key, tagLabel); u.cfg.origin.fits(k) && !yield(k, n.tagEntry) {
				return
			}
		}
		for _, p := range n.targets {
			isAddr := len(p.host.A.Addrs)+len(p.host.AAAA.Addrs) > 0 // and not a host name
			if isAddr && !yield(key(p.host.label(), addrLabel), p) {
				return
			}
		}
	}
}

// offerGroups is groupsOf for one service. It reports false if yield does.
func (u *update) offerGroups(n *node, o offer, yield func(string, *entry) bool) bool {
	service := key(o.label, serviceLabel)
	if !yield(service, o.entry) {
		return false
	}
	for _, t := range o.tagged {
		if k := service + key(t.label); u.cfg.origin.fits(k) && !yield(k, t.entry) {
			return false
		}
	}
	for _, p := range n.tagLabels {
		if k := service + key(p.value, p.key); u.cfg.origin.fits(k) && !yield(k, o.entry) {
			return false
		}
	}
	return true
}
