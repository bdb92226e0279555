package zone

import "iter"

// Names yields all stored names with the last dot, in canonical order (RFC 4034 section 6.1): the
// origin first, and a name before those below it. It skips empty non-terminals, and services with
// several tags, which are computed for each query. Tags with dots have only their escaped names.
func (z *Zone) Names() iter.Seq2[string, Name] {
	return func(yield func(string, Name) bool) {
		for k, n := range z.names.all() {
			if !yield(text(k, z.origin.text), n) {
				return
			}
		}
	}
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
