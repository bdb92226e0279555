package zone

import (
	"net/netip"
	"sync/atomic"
)

// Type is a DNS record type.
type Type uint16

// The types in a zone.
const (
	TypeA    Type = 1
	TypeNS   Type = 2
	TypeSOA  Type = 6
	TypePTR  Type = 12
	TypeTXT  Type = 16
	TypeAAAA Type = 28
	TypeSRV  Type = 33
	// TypeCNAME is never stored, as a name with such a record has no others: see Name.answer.
	TypeCNAME Type = 5
)

// Types are the types of stored records, in order.
var Types = [...]Type{TypeA, TypeNS, TypeSOA, TypePTR, TypeTXT, TypeAAAA, TypeSRV}

// RRset is a record set: the records of one type at one name. It is read-only and shared between
// answers. Type determines which field holds the records.
type RRset struct {
	Type Type
	TTL  uint32 // seconds
	// Stale means that some records are last known data and may be outdated (RFC 8767).
	Stale bool
	// Order and Answers are the order and maximum number of records in an answer; 0 means all. Zone
	// transfers ignore both.
	Order   Order
	Answers int

	Addrs []netip.Addr // A and AAAA
	SRV   []SRV        // by priority
	TXT   [][]string   // the strings of each record, at most 255 octets each
	NS    []*Host
	Names []string // PTR and CNAME: fully qualified, in lower case
	SOA   *SOA

	// Weights has the weight of each address in a sample, if Answers is set; nil means equal
	// weights.
	Weights []uint16
	// Members has the member of each address, if Order is OrderNearest.
	Members []string

	// patchable says that a later generation may copy the set and edit single members (patch.go).
	// That requires no merged duplicates, no weights scaled by the largest one, and no stale records.
	patchable bool

	wireFormat atomic.Pointer[any]
	ranking    atomic.Pointer[Ranking]
}

// WireFormat returns the result of pack, which runs once per set. So answers from the set can be
// copied until it changes. Each caller must pass the same function.
func (s *RRset) WireFormat(pack func(*RRset) any) any {
	if p := s.wireFormat.Load(); p != nil {
		return *p
	}
	p := pack(s)
	s.wireFormat.Store(&p) // concurrent calls store equal results
	return p
}

// Len returns the number of records; 0 for a nil set.
func (s *RRset) Len() int {
	if s == nil {
		return 0
	}
	switch s.Type {
	case TypeA, TypeAAAA:
		return len(s.Addrs)
	case TypeSRV:
		return len(s.SRV)
	case TypeTXT:
		return len(s.TXT)
	case TypeNS:
		return len(s.NS)
	case TypePTR, TypeCNAME:
		return len(s.Names)
	case TypeSOA:
		return 1
	}
	return 0
}

// Member returns the member of record i, or "" if it is unknown. It is known for SRV records, and
// for addresses with OrderNearest.
func (s *RRset) Member(i int) string {
	switch {
	case s.Type == TypeSRV:
		return s.SRV[i].member
	case i < len(s.Members):
		return s.Members[i]
	}
	return ""
}

// Host is the target of an SRV or NS record, with the addresses for the additional section.
type Host struct {
	Name    string // fully qualified, in lower case
	A, AAAA *RRset // may be empty, never nil

	// resolved has the addresses of a host name. They are in answers for the service, but not in the
	// additional section: this server has no authority for that name.
	resolved *Host
	escaped  string // of a member: its name as one label
}

// SRV is the data of an SRV record (RFC 2782).
type SRV struct {
	Priority, Weight, Port uint16
	Target                 *Host
	member                 string
}

// SOA is the data of a SOA record (RFC 1035 section 3.3.13).
type SOA struct {
	Primary, Mailbox                string // fully qualified
	Serial                          uint32
	Refresh, Retry, Expire, Minimum uint32 // seconds
}

// lazySet builds a record set at its first use, so that updates do not build sets that are never
// needed.
type lazySet struct {
	built atomic.Pointer[RRset]
	base  atomic.Pointer[patchBase] // nil once built, or to build from scratch
}

// get returns the set. At the first use it patches an earlier set if possible, or else calls build.
func (l *lazySet) get(build func() *RRset) *RRset {
	if set := l.built.Load(); set != nil {
		return set
	}
	set := l.base.Load().patched()
	if set == nil {
		set = build()
	}
	l.built.Store(set) // concurrent calls store equal sets
	l.base.Store(nil)
	return set
}

// tagTexts returns one TXT record for each tag, ordered by key. A tag longer than 255 octets is
// split into several strings of one record.
func tagTexts(tags map[string]string) [][]string {
	var records [][]string
	for _, k := range sortedKeys(tags) {
		var parts []string
		text := k + "=" + tags[k]
		for len(text) > maxString {
			parts = append(parts, text[:maxString])
			text = text[maxString:]
		}
		records = append(records, append(parts, text))
	}
	return records
}

const maxString = 255 // octets of a character string, RFC 1035 section 3.3
