package fastpath

import (
	"encoding/binary"

	"github.com/gossip/gossip/dnsserver/zone"
)

// Sizes on the wire. The owner of an answer is a pointer to the question.
const (
	pointerSize = 2
	rrHead      = 10 // type, class, TTL, length
	addrRR      = pointerSize + rrHead + 4
	addr6RR     = pointerSize + rrHead + 16
	srvTarget   = pointerSize + rrHead + 6 // offset of the target in an SRV record
)

// maxRecords is the largest record set on the fast path. A larger one fits into none of its
// messages.
const maxRecords = 1024

// wireSet is a record set in wire format.
type wireSet struct {
	count      int
	recordSize int  // octets of each record; 0 if they differ
	shuffle    bool // shuffle the records in each answer

	rrs  []byte   // the records in wire format
	ends []uint32 // end of each record in rrs, if they differ in size

	// For SRV records only, which are sorted by priority:
	priorityEnds []uint16 // for each record: the end of those with the same priority
	additional   []byte   // address records of the targets; their owners are filled in later
	targets      []targetAddrs
}

// targetAddrs locates the addresses of one target in wireSet.additional.
type targetAddrs struct {
	start  uint32
	v4, v6 uint8 // number of addresses
}

// packSet builds the *wireSet of a record set, for zone.RRset.WireFormat to store. A nil *wireSet
// means that the set needs the slow path, as do all types except A, AAAA, SRV and TXT.
func packSet(s *zone.RRset) any {
	n := s.Len()
	if n == 0 || n > maxRecords {
		return (*wireSet)(nil)
	}
	// Only the slow path marks an answer as stale, selects a part of the set, or orders by distance.
	limited := s.Answers > 0 && s.Answers < n
	if s.Stale || limited || s.Order == zone.OrderNearest {
		return (*wireSet)(nil)
	}

	p := &wireSet{count: n}
	ok := false
	switch s.Type {
	case zone.TypeA, zone.TypeAAAA:
		p.shuffle = s.Order == zone.OrderRandom
		ok = p.addAddrs(s)
	case zone.TypeSRV:
		p.shuffle = s.Order == zone.OrderRandom
		ok = p.addSRV(s)
	case zone.TypeTXT:
		ok = p.addTXT(s)
	}
	if !ok {
		return (*wireSet)(nil)
	}
	return p
}

// appendHead appends a record without its data.
func appendHead(b []byte, t zone.Type, ttl uint32, size int) []byte {
	b = binary.BigEndian.AppendUint16(b, questionPointer)
	b = binary.BigEndian.AppendUint16(b, uint16(t))
	b = binary.BigEndian.AppendUint16(b, classIN)
	b = binary.BigEndian.AppendUint32(b, ttl)
	return binary.BigEndian.AppendUint16(b, uint16(size))
}

const (
	pointerMark     = 0xc000
	questionPointer = pointerMark | headerSize
)

func (p *wireSet) addAddrs(s *zone.RRset) bool {
	p.recordSize = addrRR
	if s.Type == zone.TypeAAAA {
		p.recordSize = addr6RR
	}
	p.rrs = make([]byte, 0, p.count*p.recordSize)
	p.rrs = appendAddrs(p.rrs, s)
	return len(p.rrs) == p.count*p.recordSize
}

func appendAddrs(b []byte, s *zone.RRset) []byte {
	for _, a := range s.Addrs {
		b = appendHead(b, s.Type, s.TTL, a.BitLen()/8)
		b = append(b, a.AsSlice()...)
	}
	return b
}

// addSRV packs the SRV records, and the addresses of their targets for the additional section. It
// reports false if a target has an invalid name, or more than 255 addresses of one IP version.
func (p *wireSet) addSRV(s *zone.RRset) bool {
	targets := make(map[*zone.Host][]byte, p.count) // in wire format
	p.ends = make([]uint32, 0, p.count)
	p.targets = make([]targetAddrs, 0, p.count)

	for i := range s.SRV {
		rr := &s.SRV[i]
		target, seen := targets[rr.Target]
		if !seen {
			var err error
			if target, err = zone.ParseName(rr.Target.Name); err != nil {
				return false
			}
			targets[rr.Target] = target
		}

		p.rrs = appendHead(p.rrs, zone.TypeSRV, s.TTL, 6+len(target))
		p.rrs = binary.BigEndian.AppendUint16(p.rrs, rr.Priority)
		p.rrs = binary.BigEndian.AppendUint16(p.rrs, rr.Weight)
		p.rrs = binary.BigEndian.AppendUint16(p.rrs, rr.Port)
		p.rrs = append(p.rrs, target...)

		addrs := targetAddrs{start: uint32(len(p.additional))}
		if !seen { // its addresses must appear only once
			addrs.v4 = uint8(rr.Target.A.Len())
			addrs.v6 = uint8(rr.Target.AAAA.Len())
			if int(addrs.v4) != rr.Target.A.Len() || int(addrs.v6) != rr.Target.AAAA.Len() {
				return false
			}
			p.additional = appendAddrs(p.additional, rr.Target.A)
			p.additional = appendAddrs(p.additional, rr.Target.AAAA)
		}
		p.ends = append(p.ends, uint32(len(p.rrs)))
		p.targets = append(p.targets, addrs)
	}

	p.setPriorityEnds(s)
	return true
}

// setPriorityEnds notes for each SRV record the index at which the records of its priority end.
func (p *wireSet) setPriorityEnds(s *zone.RRset) {
	p.priorityEnds = make([]uint16, p.count)
	end := p.count
	for i := p.count - 1; i >= 0; i-- {
		if i+1 < p.count && s.SRV[i].Priority != s.SRV[i+1].Priority {
			end = i + 1
		}
		p.priorityEnds[i] = uint16(end)
	}
}

func (p *wireSet) addTXT(s *zone.RRset) bool {
	for _, strings := range s.TXT {
		size := 0
		for _, text := range strings {
			size += 1 + len(text)
		}
		p.rrs = appendHead(p.rrs, zone.TypeTXT, s.TTL, size)
		for _, text := range strings {
			p.rrs = append(p.rrs, byte(len(text)))
			p.rrs = append(p.rrs, text...)
		}
		p.ends = append(p.ends, uint32(len(p.rrs)))
	}
	return true
}
