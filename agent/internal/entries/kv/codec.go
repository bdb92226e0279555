package kv

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"unique"
)

// The format of an entry, in files and in messages: flags (1 byte), key, version, version less
// previous version, version less version of the creation, writer, the client's flags, and the
// value. Numbers are varints, and texts have their length in front.
const (
	flagDeleted = 1
	// flagAnnounced: instead of the value, the hash of the entry follows (8 bytes). The value is
	// fetched separately.
	flagAnnounced = 2
	// flagTail: an announcement has the end of the value; see tail.go.
	flagTail = 4
	// flagBound: an announcement has a tag of its store, and the value; see bound.go.
	flagBound = 8
)

// ErrDamaged means that an encoded entry or message is invalid.
var ErrDamaged = errors.New("damaged entry")

// Append appends the encoded entry to b.
func (e *Entry) Append(b []byte) []byte {
	return appendBytes(e.appendHead(b, 0), e.Value)
}

// appendAnnouncement appends the entry without its value.
func (e *Entry) appendAnnouncement(b []byte) []byte {
	return binary.BigEndian.AppendUint64(e.appendHead(b, flagAnnounced), e.sum)
}

func (e *Entry) appendHead(b []byte, flags byte) []byte {
	if e.Deleted {
		flags |= flagDeleted
	}
	b = appendBytes(append(b, flags), e.Key)
	b = binary.AppendUvarint(b, uint64(e.Version))
	b = binary.AppendUvarint(b, uint64(e.Version-e.Previous))
	b = binary.AppendUvarint(b, uint64(e.Version-e.Created))
	b = appendBytes(b, e.Writer)
	return binary.AppendUvarint(b, e.Flags)
}

func appendBytes[T string | []byte](b []byte, data T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(data))), data...)
}

// Decode decodes an entry. It copies what it keeps of b.
func Decode(b []byte) (*Entry, error) {
	d := decoder{rest: b}
	e, announced := d.entry()
	if d.bad || announced || len(d.rest) > 0 {
		return nil, ErrDamaged
	}
	return e, nil
}

// A decoder reads values one after the other. After the first invalid one it only returns zero values.
type decoder struct {
	rest []byte
	bad  bool
}

func (d *decoder) fail() {
	d.bad = true
	d.rest = nil
}

func (d *decoder) number() uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 {
		d.fail()
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

// take returns the next n bytes, which share the decoder's memory.
func (d *decoder) take(n uint64) []byte {
	if n > uint64(len(d.rest)) {
		d.fail()
		return nil
	}
	out := d.rest[:n]
	d.rest = d.rest[n:]
	return out
}

func (d *decoder) bytes(limit uint64) []byte {
	n := d.number()
	if n > limit {
		d.fail()
		return nil
	}
	return d.take(n)
}

func (d *decoder) uint64() uint64 {
	b := d.take(8)
	if d.bad {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}

// maxWriter is the maximum length of a node name.
const maxWriter = 512

// entry reads an entry, or an announcement, which has a hash instead of the value. If the input is
// invalid, it returns nil and sets d.bad.
func (d *decoder) entry() (e *Entry, announced bool) {
	head := d.take(1)
	if d.bad {
		return nil, false
	}
	flags := head[0]
	announced = flags&flagAnnounced != 0

	e = &Entry{Deleted: flags&flagDeleted != 0, Key: string(d.bytes(MaxKey))}
	e.Version = Version(d.number())
	// Previous and Created are encoded as their distance from Version.
	e.Previous = e.Version - Version(d.number())
	e.Created = e.Version - Version(d.number())

	// Two forms of announcements carry other data in the field for the writer.
	switch {
	case announced && flags&flagTail != 0:
		// Only the end of the value. The receiver takes the start from the version that it has.
		if !e.readTail(d.bytes(maxWriter)) {
			d.fail()
		}
	case announced && flags&flagBound != 0:
		// The tag of the sender's store, and the value. They stay in e.Writer until Unbind is called.
		e.Writer = string(d.bytes(MaxValue))
	default:
		e.Writer = sharedName(d.bytes(maxWriter), e.Key)
	}

	e.Flags = d.number()
	if announced {
		e.sum = d.uint64()
	} else if value := d.bytes(MaxValue); len(value) > 0 {
		e.Value = append([]byte(nil), value...)
	}

	validVersions := e.Version != 0 && e.Version <= maxVersion && e.Previous <= e.Version && e.Created <= e.Version
	if !validVersions || CheckKey(e.Key) != nil {
		d.fail()
	}
	if d.bad {
		return nil, false
	}
	if !announced {
		e.seal()
	}
	return e, announced
}

// sharedName returns a name that needs no memory of its own. The keys of members have it after their
// first slash.
func sharedName(name []byte, key string) string {
	if _, rest, _ := strings.Cut(key, "/"); len(rest) >= len(name) && rest[:len(name)] == string(name) {
		return rest[:len(name)]
	}
	return unique.Make(string(name)).Value()
}

// AppendMessage appends the message that tells another member of the entry. If the entry does not
// fit into limit bytes, the message only announces it, and names the agent from which it can be
// fetched.
func (e *Entry) AppendMessage(b []byte, from string, limit int) []byte {
	start := len(b)
	if e.omitted > 0 {
		b = e.appendTail(b)
		if len(b)-start <= limit {
			return b
		}
	} else if e.size() < limit {
		b = e.Append(b)
		if len(b)-start <= limit {
			return b
		}
	}
	return appendBytes(e.appendAnnouncement(b[:start]), from)
}

// DecodeMessage decodes a message of AppendMessage. If the entry was only announced, from names the
// agent to ask.
func DecodeMessage(b []byte) (e *Entry, from string, err error) {
	d := decoder{rest: b}
	e, announced := d.entry()
	if announced {
		from = sharedName(d.bytes(maxWriter), e.Key)
		if e.partial {
			e.Writer = from
		}
	}
	lacksSource := announced && from == ""
	if d.bad || len(d.rest) > 0 || lacksSource {
		return nil, "", fmt.Errorf("%w: %d bytes", ErrDamaged, len(b))
	}
	return e, from, nil
}
