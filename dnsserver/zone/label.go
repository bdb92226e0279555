package zone

import "strings"

const hexDigits = "0123456789abcdef"

// Label returns the DNS label of a node, service, tag key or tag value. Letters are lower-cased.
// Digits, hyphens and underscores stay, and each other byte becomes _xHH in hexadecimal:
// db1.example becomes db1_x2eexample. A hyphen or underscore at the start, a hyphen at the end and
// an underscore that looks like an escape are escaped too. Two names share a label only if they are
// equal except for upper and lower case.
//
// It reports false for an empty name, and for one longer than 63 bytes after escaping.
func Label(name string) (string, bool) { return label(name, false) }

// NodeLabel returns the label of a node, given the names of other nodes. If names differ only in
// case, one node has the Label, and the others have escaped capitals.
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
	if isLabel(name) {
		return name, true
	}

	var b strings.Builder
	for i := range len(name) {
		c := name[i]
		switch {
		case 'A' <= c && c <= 'Z' && !exact:
			b.WriteByte(lowerByte(c))
		case mustEscape(name, i):
			b.WriteString("_x")
			b.WriteByte(hexDigits[c>>4])
			b.WriteByte(hexDigits[c&15])
		default:
			b.WriteByte(c)
		}
	}
	if b.Len() > maxLabel {
		return "", false
	}
	return b.String(), true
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
		looksLikeEscape := len(name) >= i+4 && lowerByte(name[i+1]) == 'x' && isHex(name[i+2]) && isHex(name[i+3])
		return i == 0 || looksLikeEscape
	default:
		return true
	}
}

func isHex(c byte) bool { return strings.IndexByte(hexDigits, lowerByte(c)) >= 0 }
