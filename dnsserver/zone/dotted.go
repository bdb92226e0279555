package zone

import (
	"slices"
	"strings"
)

// A node whose name is a host name with dots has a second name, in which the dots are not escaped.
// Unlike a typed name (typed.go), it is never ambiguous, and it is the target of SRV records.

// escapedDot is a dot in a Label.
const escapedDot = escapeMark + "2e"

// splitDots splits an escaped name at its dots. It returns nil if there are none, or if a part is
// empty, too long or needs an escape.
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

// escapedName returns the escaped name of a node that has a label. That is the label, unless the name
// is too long or differs from another one only in case.
func (n *node) escapedName() string {
	if escaped := Escape(n.name); len(escaped) > maxLabel {
		return escaped
	}
	return n.label
}

// dottedNode returns the labels before "node" for an escaped name with real dots, or nil if these
// would not be a valid host name.
func (o *origin) dottedNode(escaped string) []string {
	parts := splitDots(escaped)
	if parts == nil || !o.fits(key(nodeLabel)+key(parts...)) {
		return nil
	}
	return parts
}

// hostName returns the name of a node with real dots if possible, or else its label. Clients such as
// Java's reject host names with underscores.
func (n *node) hostName(o *origin) string {
	if parts := o.dottedNode(n.escapedName()); parts != nil {
		return strings.Join(parts, ".")
	}
	return n.label
}

// setNode sets both names of a node that has a label. The zero Name deletes them.
func (u *update) setNode(n *node, to Name) {
	u.names.set(key(n.label, nodeLabel), to)

	escaped := n.escapedName()
	if parts := u.cfg.origin.dottedNode(escaped); parts != nil {
		u.names.set(key(nodeLabel)+key(parts...), to)
	} else if escaped == Escape(n.name) { // otherwise the typed name belongs to another node
		u.setTyped(key(escaped, nodeLabel), false, to)
	}
}

// dottedTagKey returns a key with real dots in its tag or in the value of its tag, while the service
// and the key of the tag stay escaped. It returns "" if there is no such name.
func (o *origin) dottedTagKey(k string) string {
	start := strings.LastIndexByte(k[:len(k)-1], 0) + 1
	parent := k[:start]
	parts := splitDots(k[start : len(k)-1])
	isTag := strings.Count(parent, "\x00") >= 2 // not a node or a service
	if parts == nil || !isTag || !o.holds(k) {
		return ""
	}
	return parent + key(parts...)
}
