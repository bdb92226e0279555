package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// Types of requests and answers between gossip agents. The numbers are far outside Serf's range.
// The messages are sent only directly to members with a delegate protocol of at least 6, and never
// gossiped. A request gets one answer or none.
//
// The format is type, ID (8 bytes), kind or status (1 byte), flags (1 byte), then name and body, each
// after its length as a varint. The rest is padding. The flags of an answer are 0, and ignored.
const (
	TypeRequest Type = 80
	TypeAnswer  Type = 81
)

// TypeEntry is the type of a changed entry of the key-value store: the type, then the message of
// package kv. Gossip agents send it to other gossip agents, alone or in a batch.
const TypeEntry Type = 82

// Bits of Request.Flags.
const (
	// FlagByStream requests the answer by TCP instead of UDP.
	FlagByStream uint8 = 1
	// FlagSameLength requests an answer of the same length as the request, to measure the maximum
	// length of packets.
	FlagSameLength uint8 = 2
	// FlagToken: the body begins with a token that allows an answer that is longer than the request.
	FlagToken uint8 = 4
)

// Values of Answer.Status.
const (
	// StatusDone: the body is the result.
	StatusDone uint8 = 0
	// StatusUnknownKind: the agent does not know requests of this kind.
	StatusUnknownKind uint8 = 1
	// StatusTooLong: the answer would be longer than the request. The body is the required length
	// of the request, as a varint.
	StatusTooLong uint8 = 2
	// StatusRefused: the body is the reason, as text.
	StatusRefused uint8 = 3
	// StatusBadToken: the token is not valid.
	StatusBadToken uint8 = 4
)

// MaxPeerName is the maximum length of a member's name in requests and answers.
const MaxPeerName = 512

// ErrPeerMessage means that a request or an answer is invalid.
var ErrPeerMessage = errors.New("invalid message between agents")

// Request is a request to one member.
type Request struct {
	ID    uint64 // random, so that others cannot forge the answer
	Kind  uint8
	Flags uint8
	From  string // name of the sender; the answer goes to its known address
	Body  []byte
}

// Answer is the answer to a Request.
type Answer struct {
	ID     uint64 // of the request
	Status uint8
	From   string // name of the sender
	Body   []byte
}

// IsPeerMessage reports whether a message is a request or an answer.
func IsPeerMessage(raw []byte) bool {
	return len(raw) > 0 && (Type(raw[0]) == TypeRequest || Type(raw[0]) == TypeAnswer)
}

// Encode returns the message, padded to length if it is shorter. Compression cannot remove the
// padding.
func (r *Request) Encode(length int) []byte {
	return encodePeerMessage(TypeRequest, r.ID, r.Kind, r.Flags, r.From, r.Body, length)
}

// Encode returns the message, padded to length if it is shorter. Compression cannot remove the
// padding.
func (a *Answer) Encode(length int) []byte {
	return encodePeerMessage(TypeAnswer, a.ID, a.Status, 0, a.From, a.Body, length)
}

// encodePeerMessage encodes a request or an answer, padded to length. For an answer, kind is its
// status.
func encodePeerMessage(t Type, id uint64, kind, flags uint8, from string, body []byte, length int) []byte {
	b := make([]byte, 0, max(length, PeerOverhead+len(from)+len(body)))
	b = append(b, byte(t))
	b = binary.BigEndian.AppendUint64(b, id)
	b = append(b, kind, flags)
	b = binary.AppendUvarint(b, uint64(len(from)))
	b = append(b, from...)
	b = binary.AppendUvarint(b, uint64(len(body)))
	b = append(b, body...)

	// Pad with pseudo-random bytes, which cannot be compressed. The seed of xorshift must not be 0.
	noise := id | 1
	for len(b) < length {
		noise ^= noise << 13
		noise ^= noise >> 7
		b = append(b, byte(noise>>24))
		noise ^= noise << 17
	}
	return b
}

// PeerOverhead is the maximum length of a message without name and body: type, ID, kind, flags and
// two lengths.
const PeerOverhead = 1 + 8 + 1 + 1 + 2*binary.MaxVarintLen16

// DecodeRequest decodes a request. Its body shares memory with raw.
func DecodeRequest(raw []byte) (Request, error) {
	d, err := decodePeerMessage(TypeRequest, raw)
	return Request{ID: d.id, Kind: d.kind, Flags: d.flags, From: d.from, Body: d.body}, err
}

// DecodeAnswer decodes an answer. Its body shares memory with raw.
func DecodeAnswer(raw []byte) (Answer, error) {
	d, err := decodePeerMessage(TypeAnswer, raw)
	return Answer{ID: d.id, Status: d.kind, From: d.from, Body: d.body}, err
}

type peerMessage struct {
	id          uint64
	kind, flags uint8
	from        string
	body        []byte
}

// decodePeerMessage decodes a request or an answer, and ignores its padding.
func decodePeerMessage(want Type, raw []byte) (peerMessage, error) {
	const fixed = 1 + 8 + 1 + 1 // type, ID, kind and flags
	switch {
	case len(raw) < fixed:
		return peerMessage{}, fmt.Errorf("%w: %d bytes are too few", ErrPeerMessage, len(raw))
	case Type(raw[0]) != want:
		return peerMessage{}, fmt.Errorf("%w: it is of type %d", ErrPeerMessage, raw[0])
	}
	d := peerMessage{id: binary.BigEndian.Uint64(raw[1:]), kind: raw[9], flags: raw[10]}

	from, rest, ok := cutCounted(raw[fixed:])
	if !ok || len(from) > MaxPeerName {
		return peerMessage{}, fmt.Errorf("%w: bad name", ErrPeerMessage)
	}
	d.from = string(from)

	d.body, _, ok = cutCounted(rest)
	if !ok {
		return peerMessage{}, fmt.Errorf("%w: bad body", ErrPeerMessage)
	}
	return d, nil
}

// cutCounted splits b after the first value, which has its length in front.
func cutCounted(b []byte) (head, rest []byte, ok bool) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil, false
	}
	b = b[n:]
	return b[:size:size], b[size:], true
}
