package zone

import (
	"bytes"
	"iter"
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

// findTags returns the name of a service with several member tags, which must all match. After the
// service, its key has the labels KEY, VALUE, KEY, VALUE and so on. If the last KEY has no VALUE, the
// name has no records, but exists if a matching member has that key. The cost is that of the smallest
// group of the service with one of the tags.
func (z *Zone) findTags(rel []byte) (_ Name, exists bool) {
	base, rest := splitTags(rel)
	if rest == nil {
		return Name{}, false
	}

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
			return Name{}, false
		}
		policy = g.policy
		if !slices.Contains(groups, g) {
			groups = append(groups, g)
		}
		rest = rest[size:]
	}

	match := intersection(groups)
	if len(match) == 0 {
		return Name{}, false
	}
	if keyWithoutValue == nil {
		return Name{shapeService, temporaryGroup(match, policy)}, true
	}

	for _, p := range match {
		if n, _ := z.members.get([]byte(p.member)); n.hasKey(string(keyWithoutValue)) {
			return Name{}, true
		}
	}
	return Name{}, false
}

// mayCombineTags reports whether findTags may have records for a key. The result depends only on
// whether one stored name above the key exists, which Diff relies on.
func (z *Zone) mayCombineTags(rel []byte) bool {
	base, rest := splitTags(rel)
	if rest == nil || bytes.Count(rest, []byte{0})%2 != 0 {
		return false
	}
	labels := bytes.SplitAfterN(rest, []byte{0}, 3)
	_, hasFirstTag := z.names.get(slices.Concat(base, labels[0], labels[1]))
	return hasFirstTag
}

// temporaryGroup returns a group of the members in match, for one answer.
func temporaryGroup(match []*entry, policy *policy) *group {
	members := make(groupChanges, 0, len(match))
	for _, p := range match {
		members.set(p.member, p)
	}
	g := &group{policy: policy}
	g.edit(nil, members.final())
	return g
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

// groups yields the keys of a node's groups: services, services with one tag of the service or of
// the member, tags, and addresses of services.
func (n *node) groups() iter.Seq2[string, *entry] {
	return func(yield func(string, *entry) bool) {
		for _, o := range n.offers {
			if !n.offerGroups(o, yield) {
				return
			}
		}
		for _, p := range n.tagLabels {
			if !yield(key(p.value, p.key, tagLabel), n.tagEntry) {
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

// offerGroups is groups for one service. It reports false if yield does.
func (n *node) offerGroups(o offer, yield func(string, *entry) bool) bool {
	service := key(o.label, serviceLabel)
	if !yield(service, o.entry) {
		return false
	}
	for _, t := range o.tagged {
		if !yield(service+key(t.label), t.entry) {
			return false
		}
	}
	for _, p := range n.tagLabels {
		if !yield(service+key(p.value, p.key), o.entry) {
			return false
		}
	}
	return true
}
