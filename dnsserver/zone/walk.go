package zone

import (
	"iter"
	"slices"
)

// Names yields all names of a copy of the zone with the last dot, in canonical order (RFC 4034 section
// 6.1): the origin first, and a name before those below it. It skips empty non-terminals, and services
// with several tags, which are computed for each query. Besides letters, digits, hyphens and
// underscores, the labels may have the characters = : / and +.
func (z *Zone) Names() iter.Seq2[string, Name] {
	return func(yield func(string, Name) bool) {
		keys := make([]string, 0, z.names.len()+z.typed.len())
		for k := range z.names.all() {
			keys = append(keys, k)
		}
		keys = z.appendTypedKeys(keys, "")
		slices.Sort(keys)

		for _, k := range slices.Compact(keys) {
			if n := z.inCopy(k); n.Exists() && !yield(text(k, z.origin.text), n) {
				return
			}
		}
	}
}

// inCopy returns what a copy of the zone has at a key: the same as a lookup finds, or nothing.
func (z *Zone) inCopy(k string) Name {
	if !z.origin.holds(k) {
		return Name{} // one invalid name would break the transfer of the whole zone
	}
	rel := []byte(k)
	if n, ok := z.names.get(rel); ok {
		return n
	}
	if c, _ := z.findTyped(rel); c.copied && !z.mayCombineTags(rel) {
		return c.name
	}
	return Name{}
}

// RRsets yields all record sets with their owners: the SOA record first, then by name and type. It
// builds the sets that were not used yet.
func (z *Zone) RRsets() iter.Seq2[string, *RRset] {
	return func(yield func(string, *RRset) bool) {
		if !yield(z.origin.text, z.soa) {
			return
		}
		for owner, n := range z.Names() {
			for set := range n.Sets() {
				if set != z.soa && !yield(owner, set) {
					return
				}
			}
		}
	}
}
