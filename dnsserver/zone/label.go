package zone

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
)

const (
	hexDigits  = "0123456789abcdef"
	escapeMark = "_x" // two of hexDigits follow
)

// Label returns the DNS label of a node, service, tag key or tag value. Letters are lower-cased.
// Digits, hyphens and underscores stay, and each other byte becomes _xHH in hexadecimal:
// db1.example becomes db1_x2eexample. A hyphen or underscore at the start, a hyphen at the end and
// an underscore that looks like an escape are escaped too. Two names share a label only if they are
// equal except for upper and lower case.
//
// It reports false for an empty name, and for one longer than 63 bytes after escaping.
func Label(name string) (string, bool) { return label(name, false) }

// Escape is Label without a limit for the length.
func Escape(name string) string { return escape(name, false) }

// MemberLabel returns the label that a member claims in a zone. That is its Label, or "node-" and a
// digest if the name is too long for one. It is empty for an empty name.
func MemberLabel(name string) string {
	escaped := Escape(name)
	if len(escaped) <= maxLabel {
		return escaped
	}
	digest := sha256.Sum256([]byte(escaped))
	return "node-" + hex.EncodeToString(digest[:12])
}

// groupLabel returns the label of a service, tag key or tag value in the keys of a zone. If DNS can
// carry the name as it was typed, the label may be too long for DNS. Only the typed name then leads
// to it.
func groupLabel(name string) (string, bool) {
	if l, ok := Label(name); ok || len(name) >= maxName || typedLabels(name) == nil {
		return l, ok
	}
	return Escape(name), true
}

// NodeLabel returns the label of a node, given the names of other nodes. If names differ only in
// case, one node has the Label, and the others have escaped capitals. Unlike MemberLabel, it
// reports false for a name that is too long. It uses no digest, because the rings of twemproxy must
// be equal in all versions.
func NodeLabel(name string, others []string) (string, bool) {
	shared, ok := Label(name)
	for _, other := range others {
		if label, _ := Label(other); label == shared && compareSpellings(other, name) < 0 {
			return exactLabel(name)
		}
	}
	return shared, ok
}

// exactLabel is Label with escaped capitals, so that no two names share a label.
func exactLabel(name string) (string, bool) { return label(name, true) }

// label implements Label and exactLabel. If exact is set, capitals are escaped instead of converted
// to lower case.
func label(name string, exact bool) (string, bool) {
	if name == "" || len(name) > maxLabel {
		return "", false
	}
	if l := escape(name, exact); len(l) <= maxLabel {
		return l, true
	}
	return "", false
}

// escape is label without a limit for the length.
func escape(name string, exact bool) string {
	if isLabel(name) {
		return name
	}

	var b strings.Builder
	for i := range len(name) {
		c := name[i]
		switch {
		case 'A' <= c && c <= 'Z' && !exact:
			b.WriteByte(lowerByte(c))
		case mustEscape(name, i):
			b.WriteString(escapeMark)
			b.WriteByte(hexDigits[c>>4])
			b.WriteByte(hexDigits[c&15])
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}

// unescape is the inverse of Escape, except for upper case.
func unescape(label string) string {
	var b strings.Builder
	for i := 0; i < len(label); i++ {
		c := label[i]
		if startsWithEscape(label[i:]) {
			c = byte(strings.IndexByte(hexDigits, label[i+2])<<4 | strings.IndexByte(hexDigits, label[i+3]))
			i += 3
		}
		b.WriteByte(c)
	}
	return b.String()
}

// isLabel reports whether a name is its own label.
func isLabel(name string) bool {
	for i := range len(name) {
		if mustEscape(name, i) {
			return false
		}
	}
	return name != "" && len(name) <= maxLabel
}

// mustEscape reports whether the byte at i cannot stay as it is in a label.
func mustEscape(name string, i int) bool {
	switch c := name[i]; {
	case 'a' <= c && c <= 'z', '0' <= c && c <= '9':
		return false
	case c == '-':
		return i == 0 || i == len(name)-1
	case c == '_':
		return i == 0 || startsWithEscape(name[i:])
	default:
		return true
	}
}

func startsWithEscape(s string) bool {
	return len(s) >= 4 && s[0] == '_' && lowerByte(s[1]) == 'x' && isHex(s[2]) && isHex(s[3])
}

func isHex(c byte) bool { return strings.IndexByte(hexDigits, lowerByte(c)) >= 0 }
