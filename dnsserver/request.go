package dnsserver

import (
	"encoding/binary"

	"github.com/miekg/dns"
)

// Sizes of RFC 1035 section 4.1.
const (
	headerSize   = 12
	questionTail = 4 // type and class
	maxNameWire  = 255
	maxLabelWire = 63
	maxMessage   = 65535
	minUDP       = 512 // every client accepts this
)

// request is a parsed query.
type request struct {
	packet []byte
	id     uint16
	opcode int
	rd     bool // the RD bit: recursion desired

	questions int
	wireName  []byte // name in the first question, uncompressed; aliases the packet
	question  dns.Question

	edns   edns
	signed bool // has a TSIG record
	broken bool // malformed; the fields hold what was read before the error
}

// parseRequest reads a message of at least headerSize octets. Records other than OPT are skipped.
// A malformed message gives a request with broken set.
func parseRequest(packet []byte) request {
	flags := binary.BigEndian.Uint16(packet[2:])
	req := request{
		packet:    packet,
		id:        binary.BigEndian.Uint16(packet),
		opcode:    int(flags>>11) & 0xf,
		rd:        flags&0x0100 != 0,
		questions: int(binary.BigEndian.Uint16(packet[4:])),
		broken:    true, // until the whole message is read
	}
	answers := int(binary.BigEndian.Uint16(packet[6:]))
	authority := int(binary.BigEndian.Uint16(packet[8:]))
	additional := int(binary.BigEndian.Uint16(packet[10:]))

	// Keep the first question, and skip all others.
	off := headerSize
	for i := range req.questions {
		next, ok := skipName(packet, off)
		if !ok || next+questionTail > len(packet) {
			return req
		}
		if i == 0 {
			name, _, err := dns.UnpackDomainName(packet, off)
			if err != nil {
				return req
			}
			req.wireName = packet[off:next]
			req.question = dns.Question{
				Name:   name,
				Qtype:  binary.BigEndian.Uint16(packet[next:]),
				Qclass: binary.BigEndian.Uint16(packet[next+2:]),
			}
		}
		off = next + questionTail
	}

	for i := range answers + authority + additional {
		rr, ok := readRecord(packet, off)
		if !ok {
			return req
		}
		off = rr.end
		req.signed = req.signed || rr.rrtype == dns.TypeTSIG
		if rr.rrtype != dns.TypeOPT {
			continue
		}

		// There may be only one OPT record. It must have the root as its name, and be in the additional
		// section: RFC 6891 section 6.1.1.
		if req.edns.present || !rr.root || i < answers+authority {
			return req
		}
		if !req.edns.parse(rr) {
			return req
		}
	}

	// Queries have no other records, except IXFR, which has a SOA record (RFC 1995 section 3).
	hasOtherRecords := answers > 0 || (authority > 0 && req.question.Qtype != dns.TypeIXFR)
	hasTrailingBytes := off != len(packet)
	req.broken = hasTrailingBytes || (hasOtherRecords && req.opcode == dns.OpcodeQuery)
	return req
}

// wireRecord is a resource record in a packet.
type wireRecord struct {
	root   bool // its owner is the root name
	rrtype uint16
	class  uint16
	ttl    uint32
	data   []byte
	end    int // offset after the record
}

// readRecord reads the record at an offset without parsing its data.
func readRecord(packet []byte, off int) (rr wireRecord, ok bool) {
	start := off
	_, off, err := dns.UnpackDomainName(packet, start)
	if err != nil || off+rrHead > len(packet) {
		return rr, false
	}
	rr.root = off == start+1
	rr.rrtype = binary.BigEndian.Uint16(packet[off:])
	rr.class = binary.BigEndian.Uint16(packet[off+2:])
	rr.ttl = binary.BigEndian.Uint32(packet[off+4:])
	off += rrHead
	rr.end = off + int(binary.BigEndian.Uint16(packet[off-2:]))
	if rr.end > len(packet) {
		return rr, false
	}
	rr.data = packet[off:rr.end]
	return rr, true
}

// skipName returns the offset after an uncompressed name. In a question, a compressed name is
// malformed: there is no earlier name to point to.
func skipName(packet []byte, off int) (next int, ok bool) {
	for start := off; off < len(packet); {
		size := int(packet[off])
		off += 1 + size
		switch {
		case size > maxLabelWire || off-start > maxNameWire:
			return 0, false
		case size == 0:
			return off, true
		}
	}
	return 0, false
}
