package wire

import (
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// DigestRequest is the body of a Request for a Digest. Both are encoded as their fields in order,
// big-endian. Bytes after the last field are ignored, so that later versions can add fields.
type DigestRequest struct {
	// EventsFrom is the Lamport time of the oldest user events to compare.
	EventsFrom lamport.Time
	// Failed has hashes of the names of members that the sender lists as failed. 0 is unused.
	Failed [13]uint32
}

// Digest summarises the state of an agent.
type Digest struct {
	// Members is a hash of the name, address, tags and status of all live members.
	Members uint64
	// Incarnations is the sum of their incarnation numbers. If an agent suspects a member with an
	// outdated number, the member does not refute that.
	Incarnations uint32
	// Entries is the digest of the key-value store.
	Entries uint64
	// LTime, EventLTime and QueryLTime are the Lamport clocks, as in a PushPull.
	LTime, EventLTime, QueryLTime lamport.Time
	// Events is a hash of the user events since EventsFrom.
	EventsFrom lamport.Time
	Events     uint32
	// Left is true if a member in DigestRequest.Failed has left.
	Left bool
	// EventMillis is the time of PushPull.Stamp. A digest may end before it; then it is 0.
	EventMillis uint64
}

const (
	// DigestSize is the length of an encoded Digest. A request must be padded to it.
	DigestSize = 65
	// shortDigestSize is the length without EventMillis, which fits the room of any request.
	shortDigestSize = DigestSize - 8
)

// EncodeWithin returns the body of an answer. EventMillis is left out unless there is room for it.
func (d Digest) EncodeWithin(room int) []byte {
	if room < DigestSize {
		return EncodeDigest(d)[:shortDigestSize]
	}
	return EncodeDigest(d)
}

// EncodeDigest returns the body of a request or an answer.
func EncodeDigest[T DigestRequest | Digest](d T) []byte {
	b, _ := binary.Append(nil, binary.BigEndian, d) // never fails: all fields have a fixed size
	return b
}

// DecodeDigest decodes the body of a request or an answer. The error is ErrPeerMessage.
func DecodeDigest[T DigestRequest | Digest](body []byte) (d T, err error) {
	if _, isDigest := any(d).(Digest); isDigest && len(body) == shortDigestSize {
		body = slices.Concat(body, make([]byte, DigestSize-shortDigestSize))
	}
	if _, err := binary.Decode(body, binary.BigEndian, &d); err != nil {
		return d, fmt.Errorf("%w: %d bytes are too few for a digest", ErrPeerMessage, len(body))
	}
	return d, nil
}

// Hash returns a hash of the time and the events. It does not depend on their order.
func (s *EventSlot) Hash() (sum uint32) {
	for _, e := range s.Events {
		h := fnv.New32a()
		var head [16]byte
		binary.BigEndian.PutUint64(head[:8], uint64(s.LTime))
		binary.BigEndian.PutUint64(head[8:], uint64(len(e.Name)))
		_, _ = h.Write(head[:])
		_, _ = h.Write([]byte(e.Name))
		_, _ = h.Write(e.Payload)
		sum += max(1, h.Sum32())
	}
	return sum
}
