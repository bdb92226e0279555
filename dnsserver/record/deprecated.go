package record

import (
	"fmt"

	"github.com/gossip/gossip/dnsserver/zone"
)

// Text is Escape for a string that must fit into one string of a TXT record.
//
// Deprecated: Use Escape.
func Text(s string) (string, error) {
	const limit = 255
	if len(s) > limit {
		return "", fmt.Errorf("the string has %d octets; the limit is %d", len(s), limit)
	}
	return Escape(s), nil
}

// PackAll returns the records of a set in wire format, without those that cannot be packed.
//
// Deprecated: Use Of and Pack.
func PackAll(owner string, set *zone.RRset) []Record {
	out := []Record{}
	for _, rr := range Of(owner, set) {
		if r, err := Pack(rr); err == nil {
			out = append(out, r)
		}
	}
	return out
}

// Diff returns the records that only old has, and those that only now has, in their order.
//
// Deprecated: Use zone.Delta.RRsets.
func Diff(old, now []Record) (gone, added []Record) {
	from, to := zone.Places(old, now)
	for _, i := range from {
		gone = append(gone, old[i])
	}
	for _, i := range to {
		added = append(added, now[i])
	}
	return gone, added
}

// Patch returns a copy of list without gone. The added records fill the gaps, then follow at the end.
//
// Deprecated: Use package slices.
func Patch(list, gone, added []Record) []Record {
	removed := make(map[Record]bool, len(gone))
	for _, r := range gone {
		removed[r] = true
	}
	out := make([]Record, 0, len(list))
	for _, r := range list {
		if !removed[r] {
			out = append(out, r)
		} else if len(added) > 0 {
			out = append(out, added[0])
			added = added[1:]
		}
	}
	return append(out, added...)
}
