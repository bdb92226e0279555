package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// TypeBatch is the type of several messages in one. Only gossip agents understand it, so it is sent
// only directly to members with a delegate protocol of at least 6, and never gossiped. The number
// is far outside Serf's range.
const TypeBatch Type = 64

// TypeDirect is the type of a batch of messages that their first sender sends to all members itself.
const TypeDirect Type = 65

// BatchItemOverhead is the maximum number of bytes that a batch adds to a message of up to 16383
// bytes.
const BatchItemOverhead = 2

// ErrBatch means that a batch is invalid.
var ErrBatch = errors.New("invalid batch")

// Batch returns a batch of whole messages, with their type bytes. Its type is TypeBatch or TypeDirect.
func Batch(t Type, msgs [][]byte) []byte {
	size := 1
	for _, msg := range msgs {
		size += len(msg) + binary.MaxVarintLen16
	}
	b := append(make([]byte, 0, size), byte(t))
	for _, msg := range msgs {
		b = binary.AppendUvarint(b, uint64(len(msg)))
		b = append(b, msg...)
	}
	return b
}

// SplitBatch returns the messages in a batch of either type. They share its memory. Only broadcasts
// (leaves, joins, user events and queries) and entries are allowed. Any other message, a nested
// batch, or a wrong length makes the whole batch invalid.
func SplitBatch(raw []byte) ([][]byte, error) {
	isBatch := len(raw) > 0 && (Type(raw[0]) == TypeBatch || Type(raw[0]) == TypeDirect)
	if !isBatch {
		return nil, fmt.Errorf("%w: no batch", ErrBatch)
	}

	// Each message is preceded by its length as a varint.
	msgs := make([][]byte, 0, 8)
	for rest := raw[1:]; len(rest) > 0; {
		size, n := binary.Uvarint(rest)
		switch {
		case n <= 0:
			return nil, fmt.Errorf("%w: bad length of message %d", ErrBatch, len(msgs))
		case size == 0:
			return nil, fmt.Errorf("%w: message %d is empty", ErrBatch, len(msgs))
		case size > uint64(len(rest)-n):
			return nil, fmt.Errorf("%w: message %d of %d bytes is cut off", ErrBatch, len(msgs), size)
		}

		msg := rest[n : n+int(size)]
		if t := Type(msg[0]); !IsBroadcast(t) && t != TypeEntry {
			return nil, fmt.Errorf("%w: message %d is of type %d", ErrBatch, len(msgs), uint8(t))
		}
		// Limit the capacity, so that appending to a message cannot overwrite the next one.
		msgs = append(msgs, msg[:len(msg):len(msg)])
		rest = rest[n+int(size):]
	}

	if len(msgs) == 0 {
		return nil, fmt.Errorf("%w: no message", ErrBatch)
	}
	return msgs, nil
}

// IsBroadcast reports whether messages of the type go to all members.
func IsBroadcast(t Type) bool {
	switch t {
	case TypeLeave, TypeJoin, TypeUserEvent, TypeQuery:
		return true
	default:
		return false
	}
}
