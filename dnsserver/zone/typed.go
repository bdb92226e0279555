package zone

import (
	"bytes"
	"slices"
	"strings"
)

// A name with escapes has a second form, the typed name, in which nodes, services and tags are as
// the user wrote them: env=prod.api.v2.service for env_x3dprod.api_x2ev2.service. Typed names can be
// ambiguous, so they have their own tree, and count only if no escaped name matches.
//
// That tree holds claims. The key of a claim is the key of the typed name, a zero octet, a reading,
// and the key of the escaped name. So the claims of a typed name come before all names below it, and
// the first claim wins.
//
// Typed names are stored, because escaping a missing name and looking again cannot find where a
// service or tag with dots ends, and gives secondaries nothing. A node whose label would be too
// long gets a digest, because SRV records need a valid target.

// The readings of a typed name, in the order of precedence. Release 0.10.0 had only the first two.
// They stay ahead of the others, so that no name changes its meaning.
const (
	dottedTag      = "1" // only the dots of an instance's tag are not escaped
	dottedValue    = "2" // the same for the value of a member's tag
	typedName      = "3" // a node, or a service with at most a tag of its instances
	typedMemberTag = "4"
)

// claim is one meaning of a typed name.
type claim struct {
	name   Name
	copied bool // copies of the zone may have the typed name
}

// setTyped sets the typed names of the name with the key k. The zero Name deletes them. prefixed says
// that a first underscore is no part of a service or tag, as in _SERVICE._TAG.
func (u *update) setTyped(k string, prefixed bool, n Name) {
	if !strings.Contains(k, escapeMark) {
		return
	}
	set := func(typed, reading string, copied bool) {
		u.typed.set(typed+"\x00"+reading+k, claim{n, copied && n.Exists()})
	}

	dottedReading, typedReading := dottedTag, typedName
	if hasMemberTag(k) {
		dottedReading, typedReading = dottedValue, typedMemberTag
	}
	typed, copied := typedKey(k, prefixed)
	dotted := u.cfg.origin.dottedTagKey(k)
	if dotted != "" {
		set(dotted, dottedReading, copied && dotted == typed)
	}
	if typed != "" && typed != k && typed != dotted {
		set(typed, typedReading, copied)
	}
}

// hasMemberTag reports whether a key is that of VALUE.KEY.tag or VALUE.KEY.SERVICE.service.
func hasMemberTag(k string) bool {
	return strings.HasPrefix(k, tagLabel+"\x00") || strings.Count(k, "\x00") == 4
}

// typedKey returns the key of the typed name for a key, or "" if DNS cannot carry that name. It also
// reports whether copies of the zone may have it.
func typedKey(k string, prefixed bool) (typed string, copied bool) {
	copied = true
	for label := range strings.SplitSeq(k[:len(k)-1], "\x00") {
		prefix := ""
		if prefixed && label[0] == '_' {
			prefix = "_"
		}
		name := unescape(label[len(prefix):])
		labels := typedLabels(prefix + name)
		if labels == nil {
			return "", false
		}
		typed += key(labels...)
		copied = copied && isPortable(name)
	}
	return typed, copied
}

// typedLabels splits a name at its dots. It returns nil if DNS cannot carry the name. An asterisk
// at the start of a label marks a wildcard, and keys cannot hold all control characters.
func typedLabels(name string) []string {
	labels := strings.Split(name, ".")
	invalid := func(label string) bool { return label == "" || len(label) > maxLabel || label[0] == '*' }
	isControl := func(r rune) bool { return r < ' ' }
	if slices.ContainsFunc(labels, invalid) || strings.ContainsFunc(name, isControl) {
		return nil
	}
	return labels
}

// isPortable reports whether other DNS servers can get a name as it was typed. It must need no quoting
// in a zone file, and must not look like a special name, such as the marker of a dynamic update.
func isPortable(name string) bool {
	const unquoted = "abcdefghijklmnopqrstuvwxyz0123456789-_.=:/+"
	return strings.Trim(name, unquoted) == "" && !strings.Contains("."+name, "._")
}

// findTyped returns the claim that wins a typed name. A name without one exists if there are names
// below it.
func (z *Zone) findTyped(rel []byte) (c claim, exists bool) {
	it := z.typed.ceiling(rel)
	switch {
	case it == nil || !hasPrefix(it.key, rel):
		return claim{}, false
	case it.key[len(rel)] != 0:
		return claim{}, true
	}
	return it.value, true
}

// findConsulTyped is findTyped for the zones with Consul's names. They have no tags of members, and
// their own rule for the dots of a tag.
func (z *Zone) findConsulTyped(rel []byte) (n Name, exists bool) {
	claims := slices.Concat(rel, []byte("\x00"+typedName))
	if it := z.typed.ceiling(claims); it != nil && hasPrefix(it.key, claims) {
		return it.value.name, true
	}
	afterClaims := z.typed.ceiling(slices.Concat(rel, []byte{1}))
	return Name{}, afterClaims != nil && hasPrefix(afterClaims.key, rel)
}

// appendTypedKeys appends the keys of the typed names at and below a key, once for each claim.
func (z *Zone) appendTypedKeys(keys []string, parent string) []string {
	c := cursor[claim]{leaves: z.typed.leaves}
	c.seek(parent)
	for it, ok := c.peek(); ok && strings.HasPrefix(it.key, parent); it, ok = c.peek() {
		keys = append(keys, claimedKey(it.key))
		c.next()
	}
	return keys
}

// claimedKey returns the key of the typed name in the key of a claim.
func claimedKey(k string) string { return k[:strings.Index(k, "\x00\x00")+1] }

// escapeLabels returns a key with each label escaped.
func escapeLabels(rel []byte) (escaped []byte) {
	for label := range strings.SplitSeq(string(rel[:len(rel)-1]), "\x00") {
		escaped = append(escaped, Escape(label)...)
		escaped = append(escaped, 0)
	}
	return escaped
}

// findTypedTags is findTags for a name whose labels are as they were typed.
func (z *Zone) findTypedTags(rel []byte) (n Name, exists bool) {
	if _, rest := splitTags(rel); rest == nil {
		return Name{}, false
	}
	if escaped := escapeLabels(rel); !bytes.Equal(escaped, rel) {
		return z.findTags(escaped)
	}
	return Name{}, false
}
