package kv

import "encoding/binary"

// A message names no sender, so one with an entry of an operator must name its store. It is an
// announcement, with a tag of the store and the value in place of the writer, who is named as the agent to
// ask. So earlier releases fetch the value, as all agents do with a larger one, and the IDs are compared then.
// All agents forward the same bytes, by which copies are recognised.

// maxBound is what earlier releases accept in place of the writer, less the tag.
const maxBound = maxWriter - 8

// Tag is the short form of an ID in messages.
type Tag uint64

// Tag returns the tag of an ID.
func (id ID) Tag() Tag { return Tag(mix(hash64(offset64, id.Name))) }

// AppendBound is AppendMessage for an entry that only stores with an ID may take.
func (e *Entry) AppendBound(b []byte, id ID, from string, limit int) []byte {
	start := len(b)
	if len(e.Value) <= maxBound {
		b = e.appendBound(b, id)
		if len(b)-start <= limit {
			return b
		}
	}
	return appendBytes(e.appendAnnouncement(b[:start]), from)
}

// BoundPair returns two messages for a value that is too long for AppendBound, or nil unless they fit into
// limit bytes. The first has the value. Earlier releases drop it, and fetch what the second announces.
func (e *Entry) BoundPair(id ID, limit int) [][]byte {
	if len(e.Value) <= maxBound || len(e.Value) > limit {
		return nil
	}
	whole := e.appendBound(nil, id)
	announced := appendBytes(e.appendAnnouncement(nil), e.Writer)
	if len(whole)+len(announced) > limit {
		return nil
	}
	return [][]byte{whole, announced}
}

func (e *Entry) appendBound(b []byte, id ID) []byte {
	announced := *e
	announced.Writer = string(append(binary.BigEndian.AppendUint64(nil, uint64(id.Tag())), e.Value...))
	return appendBytes(binary.BigEndian.AppendUint64(announced.appendHead(b, flagAnnounced|flagBound), e.sum), e.Writer)
}

// Unbind completes an entry that DecodeMessage has read from msg, if that has its tag and value.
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
