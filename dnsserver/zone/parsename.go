package zone

import (
	"fmt"
	"strings"
)

// Limits of RFC 1035 section 2.3.4.
const (
	maxName  = 255 // octets of a name in wire format
	maxLabel = 63  // octets of a label
)

// ParseName converts a name such as "web.service.gossip." to wire format for Lookup. The last dot
// is optional. It accepts only letters, digits, hyphens and underscores, as all escaped names have.
func ParseName(text string) ([]byte, error) {
	rest := strings.TrimSuffix(text, ".")
	if rest == "" {
		if text == "." {
			return []byte{0}, nil
		}
		return nil, fmt.Errorf("%q is not a domain name: it is empty", text)
	}

	var wire []byte
	for label := range strings.SplitSeq(rest, ".") {
		if label == "" || len(label) > maxLabel {
			return nil, fmt.Errorf("%q is not a domain name: label %q must have 1 to %d characters",
				text, label, maxLabel)
		}
		for _, c := range []byte(label) {
			isLetter := 'a' <= lowerByte(c) && lowerByte(c) <= 'z'
			isDigit := '0' <= c && c <= '9'
			if !isLetter && !isDigit && c != '-' && c != '_' {
				return nil, fmt.Errorf("%q is not a domain name: character %q is not allowed", text, c)
			}
		}
		wire = append(wire, byte(len(label)))
		wire = append(wire, label...)
	}

	wire = append(wire, 0)
	if len(wire) > maxName {
		return nil, fmt.Errorf("%q is not a domain name: it has more than %d octets", text, maxName)
	}
	return wire, nil
}

// key returns the key of a name in a tree: its labels in reverse order, each followed by a zero
// octet. So string order is the canonical order of names, and the key of a name is a prefix of the
// keys of all names below it. Labels in the zone contain no zero octets.
func key(labels ...string) string {
	size := len(labels)
	for _, l := range labels {
		size += len(l)
	}
	var b strings.Builder
	b.Grow(size)
	for i := len(labels) - 1; i >= 0; i-- {
		b.WriteString(labels[i])
		b.WriteByte(0)
	}
	return b.String()
}

// text is the inverse of key. It returns the full name below an origin.
func text(key, origin string) string {
	var b strings.Builder
	b.Grow(len(key) + len(origin))
	for len(key) > 0 {
		i := strings.LastIndexByte(key[:len(key)-1], 0) + 1
		b.WriteString(key[i : len(key)-1])
		b.WriteByte('.')
		key = key[:i]
	}
	b.WriteString(origin)
	return b.String()
}

// parseKey writes the key of an uncompressed wire-format name (RFC 1035 section 3.1) to buf, in
// lower case. It reports whether the name is valid.
func parseKey(wire []byte, buf *[maxName]byte) (key []byte, ok bool) {
	if len(wire) == 0 || len(wire) > maxName {
		return nil, false
	}

	// A key has the labels in reverse order, each followed by a zero octet: web.service becomes
	// "service\x00web\x00". So fill buf from the end. Each label takes as much room as on the wire.
	end := len(wire) - 1
	for i := 0; ; {
		size := int(wire[i])
		if size == 0 {
			// The empty label of the root must be the last octet.
			return buf[:len(wire)-1], i == len(wire)-1
		}
		if size > maxLabel || i+1+size >= len(wire) {
			return nil, false
		}

		end -= size + 1
		for j, c := range wire[i+1 : i+1+size] {
			c = lowerByte(c)
			if c == 0 {
				// A zero octet would act as a separator. Replace it by 1, which matches no name in
				// the zone either.
				c = 1
			}
			buf[end+j] = c
		}
		buf[end+size] = 0
		i += 1 + size
	}
}

// lowerByte converts ASCII letters only, as DNS names are compared (RFC 4343).
func lowerByte(c byte) byte {
	if 'A' <= c && c <= 'Z' {
		c += 'a' - 'A'
	}
	return c
}
