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

// packSet builds the wireSet of a record set; nil means that the set needs the slow path.
func packSet(s *zone.RRset) any {
	n := s.Len()
	if s.Stale || n == 0 || n > maxRecords || s.Answers > 0 || s.Order == zone.OrderNearest {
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

func (p *wireSet) addSRV(s *zone.RRset) bool {
	targets := make(map[*zone.Host][]byte, p.count) // in wire format
	p.ends = make([]uint32, 0, p.count)
	p.priorityEnds = make([]uint16, p.count)
	p.targets = make([]targetAddrs, 0, p.count)
	for i := range s.SRV {
		rr := &s.SRV[i]
		target, dup := targets[rr.Target]
		if !dup {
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
		h := targetAddrs{start: uint32(len(p.additional))}
		if !dup { // its addresses must appear only once
			h.v4 = uint8(rr.Target.A.Len())
			h.v6 = uint8(rr.Target.AAAA.Len())
			if int(h.v4) != rr.Target.A.Len() || int(h.v6) != rr.Target.AAAA.Len() {
				return false
			}
			p.additional = appendAddrs(p.additional, rr.Target.A)
			p.additional = appendAddrs(p.additional, rr.Target.AAAA)
		}
		p.ends = append(p.ends, uint32(len(p.rrs)))
		p.targets = append(p.targets, h)
	}
	end := p.count
	for i := p.count - 1; i >= 0; i-- {
		if i+1 < p.count && s.SRV[i].Priority != s.SRV[i+1].Priority {
			end = i + 1
		}
		p.priorityEnds[i] = uint16(end)
	}
	return true
}

func (p *wireSet) addTXT(s *zone.RRset) bool {
	for _, strings := range s.TXT {
		size := 0
		for _, text := range strings {
			size += 1 + len(text)
		}
		p.rrs = appendHead(p.rrs, zone.TypeTXT, s.TTL, size)
		for _, text := range strings {
			p.rrs = append(append(p.rrs, byte(len(text))), text...)
		}
		p.ends = append(p.ends, uint32(len(p.rrs)))
	}
	return true
}
