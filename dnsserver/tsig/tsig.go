// Package tsig signs and verifies DNS messages with shared secrets (TSIG, RFC 8945). It works on
// packets, for clients and servers, and supports the multi-message answers of zone transfers. It
// does no I/O; the time is an argument.
//
// TsigVerify and TsigGenerate of miekg/dns 1.1.74 cannot replace this package:
//   - They reject a zone transfer with unsigned messages between signed ones, which a client must
//     accept (section 5.3.1), and every signed answer with the code NOTAUTH.
//   - They accept data after the signature, which it does not cover.
//   - They sign no packet, so each answer would be unpacked and packed again. In BenchmarkSign, that
//     takes 3 times as long for one record, and 17 times as long for 500.
package tsig

import (
	"bytes"
	"crypto/hmac"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"time"

	"github.com/miekg/dns"
)

// Error codes of RFC 8945 section 3.
const (
	BadSig   = dns.RcodeBadSig
	BadKey   = dns.RcodeBadKey
	BadTime  = dns.RcodeBadTime
	badTrunc = dns.RcodeBadTrunc
)

// Error is returned for a message with an invalid signature. It never contains a secret.
type Error struct {
	Code int    // BadSig, BadKey or BadTime
	Key  string // key name in the message
	text string
}

func (e *Error) Error() string { return fmt.Sprintf("tsig: key %q: %s", e.Key, e.text) }

// Errors of messages that cannot be verified.
var (
	// ErrFormat is returned for a malformed message, or one whose signature is not at its end.
	ErrFormat = errors.New("tsig: malformed message")
	// ErrUnsigned is returned for a message without a required signature.
	ErrUnsigned = errors.New("tsig: the message is not signed")
)

const (
	// fudge is the allowed difference between the clocks in seconds, as recommended by RFC 8945
	// section 10.
	fudge = 300
	// maxUnsigned is the maximum number of consecutive unsigned messages in an answer (section
	// 5.3.1).
	maxUnsigned = 99
)

// Exchange is a signed request with its answer, on the client or the server. It is used by one
// goroutine.
type Exchange struct {
	key        *Key
	priorMAC   []byte // MAC of the previous message, which the next one covers
	afterFirst bool   // the first message of the answer was processed

	unsignedMAC   hash.Hash // MAC of the messages since the last signature; nil if there are none
	unsignedCount int       // number of these messages
}

// NewExchange starts an exchange as a client.
func NewExchange(key *Key) *Exchange { return &Exchange{key: key} }

// KeyName returns the name of the key with the last dot, in lower case.
func (x *Exchange) KeyName() string { return x.key.Name }

// Overhead returns the maximum size that Sign adds to a message.
func (x *Exchange) Overhead() int { return x.key.overhead() }

// VerifyRequest verifies a request. It returns the message without its signature, and the Exchange
// to sign the answer with. Unsigned requests are returned unchanged with a nil Exchange. The error
// is ErrFormat, or an *Error for SignError.
func (r *Keyring) VerifyRequest(packet []byte, now time.Time) ([]byte, *Exchange, error) {
	rec, err := findRecord(packet)
	if err != nil {
		return nil, nil, err
	}
	if rec == nil {
		return packet, nil, nil
	}

	key, ok := r.find(rec)
	if !ok {
		return nil, nil, &Error{Code: BadKey, Key: rec.keyName(), text: "unknown key, or wrong algorithm"}
	}
	mac := key.mac()
	mac.Write(rec.signedBody())
	mac.Write(rec.variables())
	if err := key.check(rec, mac.Sum(nil), now); err != nil {
		return nil, nil, err
	}
	return rec.unsigned(), &Exchange{key: key, priorMAC: rec.mac}, nil
}

// Sign appends a signature to the next message to send: the request, or a message of the answer.
func (x *Exchange) Sign(msg []byte, now time.Time) []byte {
	rec := record{
		name:       x.key.wire,
		algorithm:  x.key.algorithm.wire,
		time:       unix(now),
		fudge:      fudge,
		originalID: binary.BigEndian.Uint16(msg),
	}

	// The MAC covers the previous MAC, the message, and the record's fields. After the first message
	// of an answer, these fields are only the timers (section 5.3.1).
	mac := x.key.mac()
	writePriorMAC(mac, x.priorMAC)
	mac.Write(msg)
	if x.afterFirst {
		mac.Write(rec.timers())
	} else {
		mac.Write(rec.variables())
	}
	rec.mac = mac.Sum(nil)

	// Note whether the first message of the answer has been signed. A message without a previous MAC
	// is the request, and does not count.
	x.afterFirst = x.priorMAC != nil
	x.priorMAC = rec.mac
	return rec.appendTo(msg)
}

// Verify verifies the next message of the answer to a client's request, and returns it without its
// signature. Messages within a long answer may be unsigned; Done reports whether the last one was
// covered.
func (x *Exchange) Verify(packet []byte, now time.Time) ([]byte, error) {
	rec, err := findRecord(packet)
	if err != nil {
		return nil, err
	}

	if rec != nil {
		return x.verifySigned(rec, now)
	}

	// The first message must be signed, and at most maxUnsigned in a row may be unsigned.
	if !x.afterFirst || x.unsignedCount == maxUnsigned {
		return nil, ErrUnsigned
	}

	// The next signature has to cover this message, too.
	if x.unsignedMAC == nil {
		x.unsignedMAC = x.key.mac()
		writePriorMAC(x.unsignedMAC, x.priorMAC)
	}
	x.unsignedMAC.Write(packet)
	x.unsignedCount++
	return packet, nil
}

// verifySigned verifies a message of an answer by its TSIG record, and returns the message without
// that record.
func (x *Exchange) verifySigned(rec *record, now time.Time) ([]byte, error) {
	if !bytes.Equal(rec.name, x.key.wire) || !bytes.Equal(rec.algorithm, x.key.algorithm.wire) {
		return nil, &Error{
			Code: BadKey,
			Key:  rec.keyName(),
			text: "the answer is not signed with the key of the request",
		}
	}
	if len(rec.mac) == 0 && rec.code != 0 {
		return nil, rec.refusal() // a server that rejects the key or the MAC does not sign
	}

	// Compute the MAC as Sign does, including the unsigned messages since the last signature.
	mac := x.unsignedMAC
	if mac == nil {
		mac = x.key.mac()
		writePriorMAC(mac, x.priorMAC)
	}
	mac.Write(rec.signedBody())
	if x.afterFirst {
		mac.Write(rec.timers())
	} else {
		mac.Write(rec.variables())
	}

	// An error code from the server takes precedence over the result of the check here: if the
	// clocks differ, the check may fail for the same reason.
	err := x.key.check(rec, mac.Sum(nil), now)
	if rec.code != 0 {
		return nil, rec.refusal()
	}
	if err != nil {
		return nil, err
	}

	x.priorMAC = rec.mac
	x.afterFirst = true
	x.unsignedMAC = nil
	x.unsignedCount = 0
	return rec.unsigned(), nil
}

// Done reports whether a signature covers all messages that Verify accepted.
func (x *Exchange) Done() bool { return x.afterFirst && x.unsignedCount == 0 }

// SignError appends the TSIG record of RFC 8945 section 5.2 to the answer for a request that
// VerifyRequest refused with err. msg is the answer with the code NOTAUTH.
func (r *Keyring) SignError(msg, request []byte, err *Error, now time.Time) []byte {
	rec, findErr := findRecord(request)
	if findErr != nil || rec == nil {
		return msg
	}

	out := record{
		name:       rec.name,
		algorithm:  rec.algorithm,
		time:       rec.time,
		fudge:      fudge,
		originalID: rec.originalID,
		code:       uint16(err.Code),
	}
	if key, ok := r.find(rec); ok && err.Code == BadTime {
		// The client learns the server's time in a signed answer (section 5.2.3).
		out.other = binary.BigEndian.AppendUint64(nil, unix(now))[2:] // 48 bits
		mac := key.mac()
		writePriorMAC(mac, rec.mac)
		mac.Write(msg)
		mac.Write(out.variables())
		out.mac = mac.Sum(nil)
	}
	return out.appendTo(msg)
}

// check verifies that the record has the MAC want, and a time within its fudge of now. It compares
// the MAC first, so that clients without the key learn nothing (section 5.2).
func (k *Key) check(rec *record, want []byte, now time.Time) error {
	if !hmac.Equal(rec.mac, want) {
		// Truncated MACs are not accepted; section 5.2.2.1 allows that.
		return &Error{
			Code: BadSig,
			Key:  k.Name,
			text: "the signature does not match; check that both sides have the same secret",
		}
	}

	local := unix(now)
	skew := max(local, rec.time) - min(local, rec.time)
	if skew > uint64(rec.fudge) {
		return &Error{
			Code: BadTime,
			Key:  k.Name,
			text: fmt.Sprintf("signed at %s, and it is %s here; set the clocks",
				time.Unix(int64(rec.time), 0).UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339)),
		}
	}
	return nil
}

// refusal returns the error in the answer of a server.
func (r *record) refusal() error {
	e := &Error{Code: int(r.code), Key: r.keyName()}
	switch int(r.code) {
	case BadSig:
		e.text = "the server rejects the signature; check that both sides have the same secret"
	case BadKey:
		e.text = "the server does not have this key with this algorithm"
	case BadTime:
		e.text = "the clocks of client and server differ; set them"
	case badTrunc:
		e.text = "the server requires a longer signature"
	default:
		e.text = fmt.Sprintf("the server returns error code %d", r.code)
	}
	return e
}

func writePriorMAC(mac hash.Hash, prior []byte) {
	if prior == nil {
		return
	}
	mac.Write(binary.BigEndian.AppendUint16(nil, uint16(len(prior))))
	mac.Write(prior)
}

func unix(t time.Time) uint64 { return uint64(max(t.Unix(), 0)) }
