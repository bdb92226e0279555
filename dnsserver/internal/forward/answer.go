package forward

import (
	"encoding/binary"
	"encoding/hex"
	"errors"

	"github.com/miekg/dns"
)

// Sizes on the wire.
const (
	headerSize   = 12
	questionTail = 4  // type, class
	recordHead   = 10 // type, class, TTL, length
)

var errMalformed = errors.New("its answer is malformed")

// readHeader returns a message with only the header of a packet, or nil if that is no answer to the
// query.
func readHeader(packet []byte, query *dns.Msg) *dns.Msg {
	if len(packet) < headerSize {
		return nil
	}

	m := new(dns.Msg)
	if err := m.Unpack(packet[:headerSize]); err != nil {
		return nil
	}
	if m.Id != query.Id || !m.Response || m.Opcode != query.Opcode {
		return nil
	}
	return m
}

// readSections adds the question and the records of a packet to its header. It leaves out OPT and
// TSIG, which apply to one hop. The packet may end after any record: some servers set wrong counts.
func readSections(m *dns.Msg, packet []byte) error {
	// The header has a count for each section: question, answer, authority and additional.
	count := func(section int) int { return int(binary.BigEndian.Uint16(packet[4+2*section:])) }

	off := headerSize
	for n := count(0); n > 0 && off < len(packet); n-- {
		name, end, err := dns.UnpackDomainName(packet, off)
		off = end + questionTail
		if err != nil || off > len(packet) {
			return errMalformed
		}
		m.Question = append(m.Question, dns.Question{
			Name:   name,
			Qtype:  binary.BigEndian.Uint16(packet[end:]),
			Qclass: binary.BigEndian.Uint16(packet[end+2:]),
		})
	}

	for i, section := range []*[]dns.RR{&m.Answer, &m.Ns, &m.Extra} {
		for n := count(1 + i); n > 0 && off < len(packet); n-- {
			rr, end, err := readRecord(packet, off)
			if err != nil {
				return errMalformed
			}
			off = end
			switch rr.Header().Rrtype {
			case dns.TypeOPT:
				// Keep only the upper bits of the response code: RFC 6891 section 6.1.3.
				m.Rcode |= int(rr.Header().Ttl>>24) << 4
			case dns.TypeTSIG:
				// The signature is not valid for the client.
			default:
				*section = append(*section, rr)
			}
		}
	}
	return nil
}

// readRecord returns the record at off, and the offset after it. It keeps the record's data as
// bytes, so that clients also get records that the DNS library rejects (RFC 5625 section 4.3). It
// parses only types that may have compressed names, because those point into this packet.
func readRecord(packet []byte, off int) (rr dns.RR, end int, err error) {
	name, off, err := dns.UnpackDomainName(packet, off)
	if err != nil || off+recordHead > len(packet) {
		return nil, 0, errMalformed
	}
	h := dns.RR_Header{
		Name:     name,
		Rrtype:   binary.BigEndian.Uint16(packet[off:]),
		Class:    binary.BigEndian.Uint16(packet[off+2:]),
		Ttl:      binary.BigEndian.Uint32(packet[off+4:]),
		Rdlength: binary.BigEndian.Uint16(packet[off+8:]),
	}
	off += recordHead
	end = off + int(h.Rdlength)
	if end > len(packet) {
		return nil, 0, errMalformed
	}

	switch h.Rrtype {
	case dns.TypeNS, dns.TypeMD, dns.TypeMF, dns.TypeCNAME, dns.TypeSOA, dns.TypeMB, dns.TypeMG,
		dns.TypeMR, dns.TypePTR, dns.TypeMINFO, dns.TypeMX, dns.TypeRP, dns.TypeAFSDB, dns.TypeRT,
		dns.TypeSIG, dns.TypePX, dns.TypeNXT, dns.TypeNAPTR, dns.TypeSRV, dns.TypeKX, dns.TypeDNAME:
		// The types of RFC 3597 section 4, and two more that old servers compress.
		return dns.UnpackRRWithHeader(h, packet[:end], off)
	}
	return &dns.RFC3597{Hdr: h, Rdata: hex.EncodeToString(packet[off:end])}, end, nil
}
