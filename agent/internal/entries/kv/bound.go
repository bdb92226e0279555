package kv

import "encoding/binary"

// A message names no sender, so the message for an entry of an operator must name its store: it is
// bound to that store. It has the form of an announcement, which is a message without the value.
// Its field for the writer holds the tag of the store and the value. The writer is named as the
// agent to ask.
//
// A value that does not fit is only announced, and the IDs are compared when it is fetched. All
// agents forward the same bytes, by which copies are recognised.

// Tag is the short form of an ID in messages.
type Tag uint64

// Tag returns the tag of an ID.
func (id ID) Tag() Tag { return Tag(mix(hash64(offset64, id.Name))) }

// AppendBound is AppendMessage for an entry that only stores with an ID may take.
func (e *Entry) AppendBound(b []byte, id ID, from string, limit int) []byte {
	start := len(b)
	if len(e.Value) < limit {
		b = e.appendBound(b, id)
		if len(b)-start <= limit {
			return b
		}
	}
	return appendBytes(e.appendAnnouncement(b[:start]), from)
}

func (e *Entry) appendBound(b []byte, id ID) []byte {
	tag := binary.BigEndian.AppendUint64(nil, uint64(id.Tag()))
	announced := *e
	announced.Writer = string(append(tag, e.Value...))

	b = announced.appendHead(b, flagAnnounced|flagBound)
	b = binary.BigEndian.AppendUint64(b, e.sum)
	return appendBytes(b, e.Writer)
}

// Unbind completes an entry that DecodeMessage has read from msg, if that has its tag and value.
// For any other message, e is nil.
func Unbind(msg []byte, announced *Entry, from string) (e *Entry, tag Tag, err error) {
	if msg[0]&(flagAnnounced|flagBound|flagTail) != flagAnnounced|flagBound {
		return nil, 0, nil
	}

	d := decoder{rest: []byte(announced.Writer)}
	whole := *announced
	tag = Tag(d.uint64())
	whole.Writer = from
	if len(d.rest) > 0 {
		whole.Value = d.rest
	}
	if d.bad || whole.seal().sum != announced.sum {
		return nil, 0, ErrDamaged
	}
	return &whole, tag, nil
}
