// Package journal stores the latest changes of a zone for incremental transfers (RFC 1995), up to
// a number of changes and octets. It does no I/O.
//
// Deprecated: Keep the versions of the zone, which share their data, and use zone.Diff.
package journal

import (
	"github.com/gossip/gossip/dnsserver/record"
	"github.com/gossip/gossip/dnsserver/zone"
)

// Newer reports whether serial a is later than b (RFC 1982).
//
// Deprecated: Use zone.Newer.
func Newer(a, b uint32) bool { return zone.Newer(a, b) }

// Delta is how one version of a zone became another.
type Delta struct {
	From, To   record.Record // the SOA records of both
	FromSerial uint32
	ToSerial   uint32
	// Removed and Added are all other records that changed.
	Removed, Added []record.Record
}

// size returns the length in wire format.
func (d *Delta) size() int {
	n := len(d.From) + len(d.To)
	for _, list := range [][]record.Record{d.Removed, d.Added} {
		for _, r := range list {
			n += len(r)
		}
	}
	return n
}

// Journal is a sequence of consecutive deltas. It is not safe for concurrent use.
type Journal struct {
	maxChanges, maxBytes int

	deltas []Delta
	bytes  int
}

// New returns an empty journal with these limits.
func New(maxChanges, maxBytes int) *Journal {
	return &Journal{maxChanges: maxChanges, maxBytes: maxBytes}
}

// Add records a change. After a gap, or a serial that does not grow, earlier changes are dropped.
func (j *Journal) Add(d Delta) {
	hasGap := len(j.deltas) > 0 && j.deltas[len(j.deltas)-1].ToSerial != d.FromSerial
	serialGrows := Newer(d.ToSerial, d.FromSerial)
	if hasGap || !serialGrows {
		j.deltas = nil
		j.bytes = 0
	}
	if !serialGrows {
		return
	}

	j.deltas = append(j.deltas, d)
	j.bytes += d.size()

	// Drop the oldest changes until both limits are met.
	drop := 0
	for len(j.deltas)-drop > j.maxChanges || (j.bytes > j.maxBytes && drop < len(j.deltas)) {
		j.bytes -= j.deltas[drop].size()
		j.deltas[drop] = Delta{} // frees its records
		drop++
	}
	j.deltas = j.deltas[drop:]
}

// Len returns how many changes there are, and how many octets they take.
func (j *Journal) Len() (changes, bytes int) { return len(j.deltas), j.bytes }

// Oldest returns the oldest serial that Since can start from; it reports false if there is none.
func (j *Journal) Oldest() (serial uint32, ok bool) {
	if len(j.deltas) == 0 {
		return 0, false
	}
	return j.deltas[0].FromSerial, true
}

// Since returns all changes since a serial, condensed into one (RFC 1995 section 5). It reports
// false if no change in the journal starts at exactly that serial.
func (j *Journal) Since(serial uint32) (Delta, bool) {
	start := -1
	for i := range j.deltas {
		if j.deltas[i].FromSerial == serial {
			start = i
		}
	}
	if start < 0 {
		return Delta{}, false
	}
	deltas := j.deltas[start:]
	if len(deltas) == 1 {
		return deltas[0], true
	}

	first := &deltas[0]
	last := &deltas[len(deltas)-1]
	out := Delta{From: first.From, FromSerial: first.FromSerial, To: last.To, ToSerial: last.ToSerial}

	// Adding and removing the same record cancel each other.
	var removed, added recordSet
	for i := range deltas {
		for _, r := range deltas[i].Removed {
			if !added.remove(r) {
				removed.add(r)
			}
		}
		for _, r := range deltas[i].Added {
			if !removed.remove(r) {
				added.add(r)
			}
		}
	}
	out.Removed = removed.list()
	out.Added = added.list()
	return out, true
}

// recordSet keeps records in the order in which they came.
type recordSet struct {
	order []record.Record
	at    map[record.Record]int // in order
}

func (s *recordSet) add(r record.Record) {
	if s.at == nil {
		s.at = make(map[record.Record]int)
	}
	s.at[r] = len(s.order)
	s.order = append(s.order, r)
}

func (s *recordSet) remove(r record.Record) bool {
	if _, ok := s.at[r]; !ok {
		return false
	}
	delete(s.at, r)
	return true
}

func (s *recordSet) list() []record.Record {
	var out []record.Record
	for i, r := range s.order {
		if at, ok := s.at[r]; ok && at == i {
			out = append(out, r)
		}
	}
	return out
}
