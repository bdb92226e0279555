package zone

import (
	"encoding/hex"
	"iter"
	"slices"
)

// Find is Lookup for stored records. It reports false if the answer is computed for each query.
//
// Deprecated: Use Lookup.
func (z *Zone) Find(qname []byte, t Type) (Result, bool) {
	// Two lookups return the same set only if it is stored.
	first := z.Lookup(qname, t)
	second := z.Lookup(qname, t)
	if first.Answer == second.Answer {
		return first, true
	}
	return Result{}, false
}

// Reverse returns the reverse zones, always in the same order.
//
// Deprecated: Use All.
func (z *Zone) Reverse() []*Zone { return z.reverse }

// Packed is the earlier name of WireFormat.
//
// Deprecated: Use WireFormat.
func (s *RRset) Packed(pack func(*RRset) any) any { return s.WireFormat(pack) }

// Equal reports whether two sets have the same TTL and the same records in the same order. The
// addresses of targets are ignored.
//
// Deprecated: Use Diff and Delta.RRsets.
func (s *RRset) Equal(o *RRset) bool {
	switch {
	case s == o:
		return true
	case s == nil || o == nil:
		return false
	case s.Type != o.Type || s.TTL != o.TTL || s.Len() != o.Len():
		return false
	case s.Type == TypeSOA:
		return s.SOA == o.SOA || (s.SOA != nil && o.SOA != nil && *s.SOA == *o.SOA)
	case s.Type == TypeCNAME:
		return slices.Equal(s.Names, o.Names)
	}
	for i := range s.Len() {
		if s.key(i) != o.key(i) {
			return false
		}
	}
	return true
}

// Apart returns the records that only old has, and those that only now has; nil means none. Sets
// of other types than A, AAAA, PTR and SRV are replaced as a whole.
//
// Deprecated: Use Diff and Delta.RRsets.
func Apart(old, now *RRset) (gone, added *RRset) {
	switch {
	case old.Equal(now):
		return nil, nil
	case old == nil || now == nil || old.Type != now.Type,
		!slices.Contains([]Type{TypeA, TypeAAAA, TypePTR, TypeSRV}, old.Type):
		return old, now
	}
	return diffRRset(old, now)
}

// Apart yields the results of the function Apart for each type that differs, except SOA.
//
// Deprecated: Use RRsets.
func (d Delta) Apart() iter.Seq2[*RRset, *RRset] {
	return func(yield func(gone, added *RRset) bool) {
		for _, t := range Types {
			gone, added := Apart(d.Old.Set(t), d.New.Set(t))
			differs := gone != nil || added != nil
			if t != TypeSOA && differs && !yield(gone, added) {
				return
			}
		}
	}
}

// Places returns the indexes of the elements that only old has, and of those that only now has.
//
// Deprecated: Use Diff and Delta.RRsets.
func Places[T comparable](old, now []T) (gone, added []int) {
	only := func(list, other []T) (indexes []int) {
		has := make(map[T]bool, len(other))
		for _, v := range other {
			has[v] = true
		}
		for i, v := range list {
			if !has[v] {
				indexes = append(indexes, i)
			}
		}
		return indexes
	}
	return only(old, now), only(now, old)
}

// Unlabel reverses Label, except for the case of letters.
//
// Deprecated: Compare the results of Label.
func Unlabel(label string) string {
	var name []byte
	for label != "" {
		if len(label) >= 4 && label[:2] == "_x" {
			if b, err := hex.DecodeString(label[2:4]); err == nil {
				name = append(name, b...)
				label = label[4:]
				continue
			}
		}
		name = append(name, label[0])
		label = label[1:]
	}
	return string(name)
}
