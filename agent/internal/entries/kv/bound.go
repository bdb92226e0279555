package kv

import "encoding/binary"

// A message names no sender, so one with an entry of an operator must name its store. It is an
// announcement, with a tag of the store, the writer and the value in place of the writer. So earlier
// releases fetch the value, as all agents do with a larger one, and the IDs are compared then.

// Tag is the short form of an ID in messages.
type Tag uint64

// Tag returns the tag of an ID.
func (id ID) Tag() Tag { return Tag(mix(hash64(offset64, id.Name))) }

// AppendBound is AppendMessage for an entry that only stores with an ID may take.
func (e *Entry) AppendBound(b []byte, id ID, from string, limit int) []byte {
	start := len(b)
	if len(e.Value) < maxWriter {
		packed := appendBytes(binary.BigEndian.AppendUint64(nil, uint64(id.Tag())), e.Writer)
		announced := *e
		announced.Writer = string(append(packed, e.Value...))
		b = appendBytes(binary.BigEndian.AppendUint64(announced.appendHead(b, flagAnnounced|flagBound), e.sum), from)
		if len(announced.Writer) <= maxWriter && len(b)-start <= limit {
			return b
		}
	}
	return appendBytes(e.appendAnnouncement(b[:start]), from)
}

// Unbind completes an entry that DecodeMessage has read from msg, if that has its tag and value.
func Unbind(msg []byte, announced *Entry) (e *Entry, tag Tag, err error) {
	if msg[0]&(flagAnnounced|flagBound|flagTail) != flagAnnounced|flagBound {
		return nil, 0, nil
	}
	d, whole := decoder{rest: []byte(announced.Writer)}, *announced
	tag, whole.Writer = Tag(d.uint64()), sharedName(d.bytes(maxWriter), whole.Key)
	if len(d.rest) > 0 {
		whole.Value = d.rest
	}
	if d.bad || whole.seal().sum != announced.sum {
		return nil, 0, ErrDamaged
	}
	return &whole, tag, nil
}
