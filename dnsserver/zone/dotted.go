package zone

import (
	"slices"
	"strings"
)

// A node, a tag of a service or a tag value with dots has a second name, in which the dots are not
// escaped. That of a node is stored like all other names, because it is the target of SRV records
// and so must be in copies of the zone.

// escapedDot is a dot in a Label.
const escapedDot = "_x2e"

// splitDots splits a Label at its dots. It returns nil if there are none, or if a part is empty or
// needs an escape.
func splitDots(label string) []string {
	if !strings.Contains(label, escapedDot) {
		return nil
	}
	parts := strings.Split(label, escapedDot)
	if slices.ContainsFunc(parts, func(part string) bool { return !isLabel(part) }) {
		return nil
	}
	return parts
}

// hostName returns the Label of a node with real dots, if possible. Clients such as Java's reject
// host names with underscores.
func hostName(label string) string {
	if parts := splitDots(label); parts != nil {
		return strings.Join(parts, ".")
	}
	return label
}

// setNode sets both names of a node. The zero Name deletes them.
func (u *update) setNode(label string, n Name) {
	u.names.set(key(label, nodeLabel), n)
	if parts := splitDots(label); parts != nil {
		u.names.set(key(nodeLabel)+key(parts...), n)
	}
}

// setDottedTag sets the second name of the group with the key k, if it has one. The zero Name
// deletes it. These names have their own trees, because they are ambiguous: eu.dc.web.service
// means the tag eu.dc only if no member of the service has dc=eu.
func (u *update) setDottedTag(k string, n Name) {
	start := strings.LastIndexByte(k[:len(k)-1], 0) + 1
	parent := k[:start]
	parts := splitDots(k[start : len(k)-1])
	depth := strings.Count(parent, "\x00") // labels of the parent
	switch {
	case parts == nil, depth < 2:
		// The label cannot be split, or it is the name of a service, which has no second form.
	case depth == 2 && strings.HasPrefix(parent, string(serviceKey)): // TAG.SERVICE.service
		u.dottedTags.set(parent+key(parts...), n)
	default: // VALUE.KEY, below a service or below "tag"
		u.dottedValues.set(parent+key(parts...), n)
	}
}

// findDottedTag returns the group with this second name. A name also exists if there are names
// below it.
func (z *Zone) findDottedTag(rel []byte) (n Name, exists bool) {
	n, isTag, aboveTag := z.dottedTags.find(rel)
	if isTag {
		return n, true
	}
	n, _, exists = z.dottedValues.find(rel)
	return n, exists || aboveTag
}
