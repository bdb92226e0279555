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

// lookupTags looks up a service by several tags. If the name starts with a KEY, it exists if a
// member matches the other tags and has the key. The cost is that of the smallest group among the
// service with each single tag.
func (z *Zone) lookupTags(base, rest []byte, t Type) (Outcome, *RRset) {
	var groups []*group
	var policy *policy
	k := append(make([]byte, 0, maxName), base...)
	var first []byte // a KEY without VALUE
	for len(rest) > 0 {
		size := 1 + bytes.IndexByte(rest, 0)
		if size == len(rest) {
			first = rest[:size-1]
			break
		}
		size += 1 + bytes.IndexByte(rest[size:], 0)
		n, ok := z.names.get(append(k[:len(base)], rest[:size]...))
		g, is := n.source.(*group)
		if !ok || !is || n.shape != shapeService {
			return NXDomain, nil
		}
		policy = g.policy
		if !slices.Contains(groups, g) {
			groups = append(groups, g)
		}
		rest = rest[size:]
	}
	match := intersection(groups)
	if first != nil {
		match = slices.DeleteFunc(match, func(p *entry) bool {
			n, _ := z.members.get([]byte(p.member))
			return !n.hasKey(string(first))
		})
	}
	switch {
	case len(match) == 0:
		return NXDomain, nil
	case first != nil:
		return NoData, nil
	}
	parts := make(groupChanges, 0, len(match))
	for _, p := range match {
		parts.set(p.member, p)
	}
	g := &group{policy: policy}
	g.edit(nil, parts.final())
	n := Name{shapeService, g}
	switch set := n.answer(t); {
	case set != nil:
		return Success, set
	case z.trust == Doubtful && n.hasNoMembers():
		return Unsure, nil
	}
	return NoData, nil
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
		match = slices.DeleteFunc(match, func(p *entry) bool {
			_, in := c.seek(p.member)
			return !in
		})
	}
	return match
}
