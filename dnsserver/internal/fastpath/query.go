package fastpath

import "encoding/binary"

// Sizes and codes of RFC 1035 section 4.1 and RFC 6891 section 6.1.2.
const (
	headerSize   = 12
	questionTail = 4 // type and class
	optSize      = 11
	extendedCode = 5 // offset of the upper response code bits in an OPT record
	cookieHead   = 4 // code and length of an option
	maxNameWire  = 255
	maxLabelWire = 63

	typeOPT      = 41
	optionCookie = 10
	classIN      = 1
	// RRSIG (46), NSEC (47) and DNSKEY (48) are consecutive.
	typeRRSIG, typeDNSKEY, typeCDS, typeCDNSKEY = 46, 48, 59, 60
	// Meta types: RFC 6895 section 3.1.
	firstMetaType = 128
	lastMetaType  = 255

	flagRD = 0x01 // in the third octet
	flagAA = 0x04
	flagTC = 0x02
	flagQR = 0x80
	doBit  = 0x80 // in the third octet of the TTL of an OPT record

	flagAD = 0x20 // in the fourth octet
	flagCD = 0x10
)

// question is a plain query: one question of class IN for one type, without records except an OPT
// record with at most a cookie.
type question struct {
	end    int // offset after the question
	qtype  uint16
	hasOPT bool
	do     bool
	size   int // UDP payload size of the client; 512 without EDNS
	// cookie is the content of the COOKIE option (RFC 7873), aliases the packet; nil if absent.
	cookie []byte
}

// parse reads a query and reports whether it is simple enough for the fast path. It may have the flags
// RD, AD and CD.
func (q *question) parse(packet []byte) bool {
	if len(packet) < headerSize+1+questionTail {
		return false
	}
	hasOtherFlags := packet[2]&^flagRD != 0 || packet[3]&^(flagAD|flagCD) != 0
	if hasOtherFlags {
		return false
	}

	// Read the four counts as one number. They must be: one question, no answer, no authority,
	// and at most one additional record.
	const oneQuestion = 1 << 48
	const oneAdditional = 1
	counts := binary.BigEndian.Uint64(packet[4:])
	if counts&^oneAdditional != oneQuestion {
		return false
	}

	// Skip the name, which must not be compressed.
	off := headerSize
	for {
		size := int(packet[off])
		if size > maxLabelWire {
			return false
		}
		off += 1 + size
		if off+questionTail > len(packet) {
			return false
		}
		if size == 0 {
			break
		}
	}
	if off-headerSize > maxNameWire {
		return false
	}

	q.qtype = binary.BigEndian.Uint16(packet[off:])
	if binary.BigEndian.Uint16(packet[off+2:]) != classIN {
		return false
	}
	isMetaType := q.qtype >= firstMetaType && q.qtype <= lastMetaType
	if q.qtype == 0 || q.qtype == typeOPT || isMetaType {
		return false
	}

	q.end = off + questionTail
	q.hasOPT = false
	q.do = false
	q.size = minUDP
	q.cookie = nil
	if counts&oneAdditional == 0 {
		return len(packet) == q.end
	}
	return len(packet) >= q.end+optSize && q.parseOPT(packet[q.end:])
}

// isDNSSECType reports whether the question is for a type that only signed zones have: RRSIG, NSEC,
// DNSKEY, CDS or CDNSKEY.
func (q *question) isDNSSECType() bool {
	return (q.qtype >= typeRRSIG && q.qtype <= typeDNSKEY) || q.qtype == typeCDS || q.qtype == typeCDNSKEY
}

// parseOPT reports whether the rest of the packet is an OPT record of version 0 without options, or
// with only a cookie of a supported length.
func (q *question) parseOPT(rr []byte) bool {
	// Owner, type, size, extended code, version, flags, length. The code has no meaning in a query.
	isOPT := rr[0] == 0 && binary.BigEndian.Uint16(rr[1:]) == typeOPT
	version := rr[6]
	dataSize := int(binary.BigEndian.Uint16(rr[9:]))
	if !isOPT || version != 0 || dataSize != len(rr)-optSize {
		return false
	}

	q.hasOPT = true
	q.do = rr[7]&doBit != 0
	q.size = int(binary.BigEndian.Uint16(rr[3:]))

	option := rr[optSize:]
	switch len(option) {
	case 0:
		return true
	case cookieHead + ClientCookie, cookieHead + CookieSize:
		q.cookie = option[cookieHead:]
		code := binary.BigEndian.Uint16(option)
		size := int(binary.BigEndian.Uint16(option[2:]))
		return code == optionCookie && size == len(q.cookie)
	default:
		return false
	}
}

const minUDP = 512 // every client accepts this
