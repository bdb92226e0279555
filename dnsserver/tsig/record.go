package tsig

import (
	"encoding/binary"
	"encoding/hex"
	"errors"

	"github.com/miekg/dns"
)

const (
	headerSize   = 12
	maxName      = 255
	rrFixed      = 10 // type, class, TTL, length
	typeClassTTL = 8
	questionTail = 4  // type, class
	dataFixed    = 16 // time, fudge, MAC size, original ID, error code, size of other data
)

// Offsets of the counts in the header.
const (
	questionCountAt   = 4
	answerCountAt     = 6
	authorityCountAt  = 8
	additionalCountAt = 10
)

// record is a TSIG record (RFC 8945 section 4.2) with its position in the message.
type record struct {
	packet []byte // the whole message
	start  int    // offset of the record

	name, algorithm []byte // wire format, in lower case
	time            uint64
	fudge           uint16
	mac             []byte
	originalID      uint16
	code            uint16
	other           []byte
}

// findRecord returns the TSIG record of a message, or nil if there is none.
func findRecord(packet []byte) (*record, error) {
	if len(packet) < headerSize {
		return nil, ErrFormat
	}
	count := func(i int) int { return int(binary.BigEndian.Uint16(packet[i:])) }

	// Skip the questions.
	off := headerSize
	for range count(questionCountAt) {
		_, next, err := dns.UnpackDomainName(packet, off)
		if err != nil || next+questionTail > len(packet) {
			return nil, ErrFormat
		}
		off = next + questionTail
	}

	records := count(answerCountAt) + count(authorityCountAt) + count(additionalCountAt)
	for i := range records {
		start := off
		_, next, err := dns.UnpackDomainName(packet, off)
		if err != nil || next+rrFixed > len(packet) {
			return nil, ErrFormat
		}
		end := next + rrFixed + int(binary.BigEndian.Uint16(packet[next+typeClassTTL:]))
		if end > len(packet) {
			return nil, ErrFormat
		}
		off = end
		if binary.BigEndian.Uint16(packet[next:]) != dns.TypeTSIG {
			continue
		}

		// A TSIG record must be the last record of the additional section (RFC 8945 section 5.1).
		isLast := i == records-1 && end == len(packet)
		if !isLast || count(additionalCountAt) == 0 {
			return nil, ErrFormat
		}
		return parseRecord(packet, start)
	}
	return nil, nil
}

// parseRecord reads the TSIG record at start. Its class must be ANY, and its TTL 0.
func parseRecord(packet []byte, start int) (*record, error) {
	rr, _, err := dns.UnpackRR(packet, start)
	t, ok := rr.(*dns.TSIG)
	if err != nil || !ok || t.Hdr.Class != dns.ClassANY || t.Hdr.Ttl != 0 {
		return nil, ErrFormat
	}

	r := &record{packet: packet, start: start, time: t.TimeSigned, fudge: t.Fudge, originalID: t.OrigId, code: t.Error}
	var errs [4]error
	r.name, errs[0] = wireName(t.Hdr.Name)
	r.algorithm, errs[1] = wireName(t.Algorithm)
	r.mac, errs[2] = hex.DecodeString(t.MAC)
	r.other, errs[3] = hex.DecodeString(t.OtherData)
	if errors.Join(errs[:]...) != nil {
		return nil, ErrFormat
	}
	return r, nil
}

// wireName returns a name in wire format and in lower case.
func wireName(text string) ([]byte, error) {
	wire := make([]byte, maxName+1)
	n, err := dns.PackDomainName(dns.CanonicalName(text), wire, 0, nil, false)
	return wire[:n], err
}

// unsigned returns the message without the TSIG record.
func (r *record) unsigned() []byte {
	msg := append([]byte(nil), r.packet[:r.start]...)
	binary.BigEndian.PutUint16(msg[additionalCountAt:], binary.BigEndian.Uint16(msg[additionalCountAt:])-1)
	return msg
}

// signedBody returns the message as it was signed: without the TSIG record and with its original ID
// (section 4.3.2).
func (r *record) signedBody() []byte {
	msg := r.unsigned()
	binary.BigEndian.PutUint16(msg, r.originalID)
	return msg
}

// variables returns the fields of the record that the signature covers (section 4.3.3).
func (r *record) variables() []byte {
	b := append([]byte(nil), r.name...)
	b = binary.BigEndian.AppendUint16(b, dns.ClassANY)
	b = binary.BigEndian.AppendUint32(b, 0) // TTL
	b = append(b, r.algorithm...)
	b = append(b, r.timers()...)
	b = binary.BigEndian.AppendUint16(b, r.code)
	b = binary.BigEndian.AppendUint16(b, uint16(len(r.other)))
	return append(b, r.other...)
}

// timers returns the fields that the signature covers in later messages of an answer (section
// 5.3.1).
func (r *record) timers() []byte {
	b := binary.BigEndian.AppendUint64(nil, r.time)[2:] // 48 bits
	return binary.BigEndian.AppendUint16(b, r.fudge)
}

// appendTo returns the message with the record appended.
func (r *record) appendTo(msg []byte) []byte {
	dataSize := len(r.algorithm) + dataFixed + len(r.mac) + len(r.other)
	out := make([]byte, 0, len(msg)+len(r.name)+rrFixed+dataSize)
	out = append(out, msg...)
	binary.BigEndian.PutUint16(out[additionalCountAt:], binary.BigEndian.Uint16(out[additionalCountAt:])+1)

	out = append(out, r.name...)
	out = binary.BigEndian.AppendUint16(out, dns.TypeTSIG)
	out = binary.BigEndian.AppendUint16(out, dns.ClassANY)
	out = binary.BigEndian.AppendUint32(out, 0) // TTL
	out = binary.BigEndian.AppendUint16(out, uint16(dataSize))

	out = append(out, r.algorithm...)
	out = append(out, r.timers()...)
	out = binary.BigEndian.AppendUint16(out, uint16(len(r.mac)))
	out = append(out, r.mac...)
	out = binary.BigEndian.AppendUint16(out, r.originalID)
	out = binary.BigEndian.AppendUint16(out, r.code)
	out = binary.BigEndian.AppendUint16(out, uint16(len(r.other)))
	return append(out, r.other...)
}

// keyName returns the name of the key as text.
func (r *record) keyName() string {
	name, _, err := dns.UnpackDomainName(r.name, 0)
	if err != nil {
		return "?" // cannot happen: the name was parsed before
	}
	return name
}
