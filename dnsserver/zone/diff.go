package zone

import (
	"fmt"
	"iter"
	"maps"
	"net/netip"
	"slices"
)

// Delta is the difference between two generations at one name.
type Delta struct {
	Owner    string // with the last dot, in lower case
	Old, New Name   // the zero Name means that it does not exist
}

// RRsets yields the removed and the added records, one type at a time, without the SOA record.
func (d Delta) RRsets() iter.Seq2[*RRset, *RRset] {
	return func(yield func(removed, added *RRset) bool) {
		for _, t := range Types {
			if t == TypeSOA {
				continue
			}
			removed, added := diffRRset(d.Old.Set(t), d.New.Set(t))
			if (removed != nil || added != nil) && !yield(removed, added) {
				return
			}
		}
	}
}

// Diff yields the names that differ between two generations, in canonical order. The origin is one
// of them unless the serials are equal. The cost depends on the number of differences if one
// generation was made from the other. A name is also included if only the address of a target
// changed, or if its records are the same after all; see Delta.RRsets.
func Diff(old, now *Zone) iter.Seq[Delta] {
	return func(yield func(Delta) bool) {
		for _, k := range changedKeys(old, now) {
			d := Delta{Owner: text(k, now.origin.text), Old: old.inCopy(k), New: now.inCopy(k)}
			if d.Old != d.New && !yield(d) {
				return
			}
		}
	}
}

// changedKeys returns the keys at which copies of two generations may differ, in order.
func changedKeys(old, now *Zone) (keys []string) {
	for k, pair := range diff(old.names, now.names) {
		keys = append(keys, k)
		if pair[0].Exists() != pair[1].Exists() {
			keys = now.appendTypedKeys(keys, k) // see mayCombineTags
		}
	}
	for k := range diff(old.typed, now.typed) {
		keys = append(keys, claimedKey(k))
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// recordKey has the data of a record, except for the addresses of its target.
type recordKey struct {
	addr                   netip.Addr
	priority, weight, port uint16
	text                   string
}

func (s *RRset) key(i int) recordKey {
	switch s.Type {
	case TypeA, TypeAAAA:
		return recordKey{addr: s.Addrs[i]}
	case TypeSRV:
		rr := &s.SRV[i]
		return recordKey{priority: rr.Priority, weight: rr.Weight, port: rr.Port, text: rr.Target.Name}
	case TypePTR:
		return recordKey{text: s.Names[i]}
	case TypeNS:
		return recordKey{text: s.NS[i].Name}
	default:
		return recordKey{text: fmt.Sprintf("%q", s.TXT[i])}
	}
}

// diffRRset returns the records that only old has, and those that only now has, as sets with the
// same TTL; nil means none.
func diffRRset(old, now *RRset) (removed, added *RRset) {
	switch {
	case old == now:
		return nil, nil
	case old == nil || now == nil || old.TTL != now.TTL:
		return old, now // all records differ
	}

	// Most records are at the same position in both. The others are stored with their index.
	onlyOld := map[recordKey]int{}
	onlyNow := map[recordKey]int{}
	for i := range max(old.Len(), now.Len()) {
		if i < old.Len() && i < now.Len() && old.key(i) == now.key(i) {
			continue
		}
		if i < old.Len() {
			onlyOld[old.key(i)] = i
		}
		if i < now.Len() {
			onlyNow[now.key(i)] = i
		}
	}

	// A record that has only moved is no difference.
	for k := range onlyOld {
		if _, moved := onlyNow[k]; moved {
			delete(onlyOld, k)
			delete(onlyNow, k)
		}
	}

	removedAt := slices.Sorted(maps.Values(onlyOld))
	addedAt := slices.Sorted(maps.Values(onlyNow))
	return old.subset(removedAt), now.subset(addedAt)
}

// subset returns a set with only these records, or nil if there are none.
func (s *RRset) subset(indexes []int) *RRset {
	if len(indexes) == 0 {
		return nil
	}
	out := &RRset{Type: s.Type, TTL: s.TTL}
	for _, i := range indexes {
		switch s.Type {
		case TypeA, TypeAAAA:
			out.Addrs = append(out.Addrs, s.Addrs[i])
		case TypeSRV:
			out.SRV = append(out.SRV, s.SRV[i])
		case TypePTR:
			out.Names = append(out.Names, s.Names[i])
		case TypeNS:
			out.NS = append(out.NS, s.NS[i])
		case TypeTXT:
			out.TXT = append(out.TXT, s.TXT[i])
		}
	}
	return out
}
