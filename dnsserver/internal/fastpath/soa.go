package fastpath

import (
	"encoding/binary"
	"strings"

	"github.com/gossip/gossip/dnsserver/zone"
)

// soaRecord is the SOA record of negative answers. Its names end with a pointer to the zone's origin
// in the question, so they have the same upper and lower case as the question.
type soaRecord struct {
	record     []byte
	pointers   [3]int // offsets in record: of the owner, the primary and the mailbox
	originSize int    // in wire format
}

// packSOA builds the soaRecord of a zone.
func packSOA(s *zone.RRset) any {
	mailbox, origin, _ := strings.Cut(s.SOA.Mailbox, ".")
	d := &soaRecord{record: appendHead(nil, zone.TypeSOA, s.TTL, 0), originSize: len(origin) + 1}

	// The names of the primary server and the mailbox are each one label, followed by a compression
	// pointer to the origin. appendTo fills in the pointers. pointers[0] is for the record's own name.
	primary := strings.TrimSuffix(s.SOA.Primary, "."+origin)
	for i, label := range []string{primary, mailbox} {
		d.record = append(d.record, byte(len(label)))
		d.record = append(d.record, label...)
		d.pointers[i+1] = len(d.record)
		d.record = append(d.record, 0, 0)
	}
	for _, n := range []uint32{s.SOA.Serial, s.SOA.Refresh, s.SOA.Retry, s.SOA.Expire, s.SOA.Minimum} {
		d.record = binary.BigEndian.AppendUint32(d.record, n)
	}

	// The last field of the head is the length of the data.
	const head = pointerSize + rrHead
	binary.BigEndian.PutUint16(d.record[head-2:], uint16(len(d.record)-head))
	return d
}

// appendTo appends the record to a reply that ends with its question.
func (d *soaRecord) appendTo(out []byte) []byte {
	start := len(out)
	origin := pointerMark | uint16(start-questionTail-d.originSize)
	out = append(out, d.record...)
	for _, at := range d.pointers {
		binary.BigEndian.PutUint16(out[start+at:], origin)
	}
	return out
}

// DownText is the text of the TXT record in the answer for a name that is down.
const DownText = "no available instance"

// appendDownTo is appendTo for a name that is down: the record has the TTL 0, and a TXT record with
// the same owner and TTL follows. The slow path's addDown has the reason.
func (d *soaRecord) appendDownTo(out []byte) []byte {
	const ttl = pointerSize + 4 // its offset in a record, after owner, type and class

	soa := len(out)
	out = d.appendTo(out)
	binary.BigEndian.PutUint32(out[soa+ttl:], 0)

	txt := len(out)
	out = appendHead(out, zone.TypeTXT, 0, 1+len(DownText))
	copy(out[txt:], out[soa:soa+pointerSize])
	out = append(out, byte(len(DownText)))
	return append(out, DownText...)
}
