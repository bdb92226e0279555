// Package msgpack encodes and decodes messages without reflection. It is for gossip messages, which
// must equal Serf's byte for byte, and for lists of members, which are large. Each message lists its
// fields once, for both directions:
//
//	c.Object(func(c *msgpack.Codec) {
//		msgpack.Field(c, "LTime", &m.LTime, msgpack.Number)
//		msgpack.Field(c, "Node", &m.Node, msgpack.Text)
//	})
//
// Decoding accepts the old and the new format of msgpack. Since the input may come from an attacker,
// it never panics, and never allocates more than a small multiple of the input's size.
//
// Serf uses the old format, which libraries write only on request, and every packet passes through
// this codec. RPC has no such requirements, so package frame uses a library for most messages.
package msgpack

import (
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"
)

const (
	nilByte      = 0xc0
	emptyMapByte = 0x80
)

// Codec encodes or decodes one message.
type Codec struct {
	reader                    // its buf is the input that is left, or the output
	fields  int               // of the current map: those that are left, or written so far
	shared  map[string]string // see Share
	writing bool
	old     bool // writes the old format, in which text and bytes are the same
}

// Encoder returns a Codec that appends to b.
func Encoder(b []byte) Codec { return Codec{writing: true, reader: reader{buf: b}} }

// OldEncoder returns a Codec that appends to b in the old format, the only one that agents up to Serf
// 0.10.1 understand (Serf reference 1.3).
func OldEncoder(b []byte) Codec { return Codec{writing: true, old: true, reader: reader{buf: b}} }

// Decoder returns a Codec that decodes b.
func Decoder(b []byte) Codec { return Codec{reader: reader{buf: b}} }

// Writing reports whether the Codec encodes.
func (c *Codec) Writing() bool { return c.writing }

// Bytes returns what was encoded, or what is left to decode.
func (c *Codec) Bytes() []byte { return c.buf }

// Err returns the first error of decoding. Values after it are zero.
func (c *Codec) Err() error { return c.err }

// Fail ends decoding with an error.
func (c *Codec) Fail(err error) { c.fail(err) }

// Share keeps equal texts once in memory: those of SharedText, and keys of tables.
func (c *Codec) Share() { c.shared = map[string]string{} }

// maxShared limits the texts to compare with, because some differ from member to member.
const maxShared = 1024

func (c *Codec) share(b []byte) string {
	if s, ok := c.shared[string(b)]; ok {
		return s
	}
	s := string(b)
	if c.shared != nil && len(c.shared) < maxShared {
		c.shared[s] = s
	}
	return s
}

// Object encodes or decodes a map. fields must call Field for each of its keys. When decoding, keys
// may come in any order, and unknown ones are skipped. fields is called several times if the order
// differs.
func (c *Codec) Object(fields func(*Codec)) {
	outer := c.fields // the count of the enclosing map
	if c.writing {
		c.writeObject(fields)
	} else {
		c.readObject(fields)
	}
	c.fields = outer
}

// writeObject encodes a map. Meanwhile, c.fields counts the fields that were written.
func (c *Codec) writeObject(fields func(*Codec)) {
	// The number of fields is known only afterwards. Write the header of an empty map, and
	// correct it then. From 16 fields on, the length needs two bytes of its own.
	start := len(c.buf)
	c.fields = 0
	c.buf = append(c.buf, emptyMapByte)
	fields(c)
	if c.fields < 16 {
		c.buf[start] |= byte(c.fields)
	} else {
		c.buf[start] = formatMap16
		length := binary.BigEndian.AppendUint16(nil, uint16(c.fields))
		c.buf = slices.Insert(c.buf, start+1, length...)
	}
}

// readObject decodes a map. Meanwhile, c.fields counts the fields that remain.
func (c *Codec) readObject(fields func(*Codec)) {
	c.fields = c.mapLen()
	if c.fields > 0 {
		c.nextKey()
	}

	// One call of fields decodes the keys that come in the expected order. If it decodes none, the
	// current key is unknown, and its value is skipped.
	for c.fields > 0 && c.err == nil {
		before := c.fields
		fields(c)
		if c.fields == before {
			c.skip()
			c.nextField()
		}
	}
}

// nextField counts a field as decoded, and reads the key of the next one, if there is one.
func (c *Codec) nextField() {
	c.fields--
	if c.fields > 0 {
		c.nextKey()
	}
}

// Field encodes a field, or decodes it if it comes next.
func Field[T any](c *Codec, name string, v *T, value func(*Codec, *T)) {
	switch {
	case c.writing:
		c.fields++
		c.buf = appendString(c.buf, name, c.old)
		value(c, v)
	case c.fields > 0 && string(c.key) == name:
		value(c, v)
		c.nextField()
	}
}

// Number is the value of an unsigned field.
func Number[T ~uint8 | ~uint16 | ~uint32 | ~uint64](c *Codec, v *T) {
	if c.writing {
		c.buf = appendUint(c.buf, uint64(*v))
	} else {
		*v = T(c.uint(uint64(^T(0)))) // the limit is the largest value of T
	}
}

// Signed is the value of a signed field.
func Signed[T ~int64](c *Codec, v *T) {
	if c.writing {
		c.buf = appendInt(c.buf, int64(*v))
	} else {
		*v = T(c.int64())
	}
}

// Flag is the value of a bool.
func Flag(c *Codec, v *bool) {
	if c.writing {
		c.buf = appendBool(c.buf, *v)
	} else {
		*v = c.bool()
	}
}

// Text is the value of a string.
func Text(c *Codec, v *string) {
	if c.writing {
		c.buf = appendString(c.buf, *v, c.old)
	} else {
		*v = c.string()
	}
}

// SharedText is Text for strings that many objects have: see Share.
func SharedText(c *Codec, v *string) {
	if c.writing {
		c.buf = appendString(c.buf, *v, c.old)
	} else {
		raw, _ := c.raw()
		*v = c.share(raw)
	}
}

// Blob is the value of a byte slice. nil stays nil.
func Blob[T ~[]byte](c *Codec, v *T) {
	switch {
	case !c.writing:
		*v = c.bytes()
	case *v == nil:
		c.Nil()
	case c.old:
		c.buf = appendString(c.buf, *v, c.old)
	default:
		n := len(*v)
		if n < 1<<8 {
			c.buf = append(c.buf, formatBin8, byte(n))
		} else {
			c.buf = appendLen(c.buf, n, formatBin16)
		}
		c.buf = append(c.buf, *v...)
	}
}

// Address is the value of an IP address. Invalid bytes are decoded as the zero Addr: the rest of the
// message may still be useful.
func Address(c *Codec, v *netip.Addr) {
	if !c.writing {
		raw, _ := c.raw()
		*v, _ = netip.AddrFromSlice(raw)
		return
	}
	raw := v.AsSlice() // nil for the zero Addr
	Blob(c, &raw)
}

// Other encodes or decodes a value by other means. decode returns the length of the value.
func (c *Codec) Other(encode func([]byte) []byte, decode func([]byte) (int, error)) {
	if c.writing {
		c.buf = encode(c.buf)
		return
	}
	n, err := decode(c.buf)
	if err != nil {
		c.fail(err)
		return
	}
	c.take(uint64(n))
}

// Nil encodes nil, or skips it if it comes next. It reports whether there was one.
func (c *Codec) Nil() bool {
	if c.writing {
		c.buf = append(c.buf, nilByte)
		return true
	}
	return c.nextNil()
}

// room returns how many of n elements to allocate in advance. n comes from the input, which may be
// shorter than it promises. Lists can grow beyond it.
func (c *Codec) room(n int) int { return min(n, 1024+len(c.buf)/64) }

// FullList is List for objects that are never empty. Decoding skips empty ones: otherwise one byte of
// input would take the memory of a whole element.
func FullList[T any](c *Codec, v *[]T, item func(*Codec, *T)) {
	if c.writing {
		List(c, v, item)
		return
	}
	if c.nextNil() {
		return
	}

	*v = make([]T, 0, 1)
	for n := c.arrayLen(); n > 0 && c.err == nil; n-- {
		empty := len(c.buf) > 0 && (c.buf[0] == nilByte || c.buf[0] == emptyMapByte)
		if empty {
			c.buf = c.buf[1:]
			continue
		}
		var one T
		item(c, &one)
		*v = append(*v, one)
	}
}

// List encodes or decodes an array, with item for each element. nil stays nil.
func List[T any](c *Codec, v *[]T, item func(*Codec, *T)) {
	switch {
	case c.writing && *v == nil:
		c.Nil()
	case c.writing:
		c.buf = appendArrayLen(c.buf, len(*v))
		for i := range *v {
			item(c, &(*v)[i])
		}

	// Decoding. nextNil consumes the nil that it finds.
	case c.nextNil():
		*v = nil
	default:
		n := c.arrayLen()
		*v = make([]T, 0, c.room(n))
		var empty T
		for ; n > 0 && c.err == nil; n-- {
			*v = append(*v, empty)
			// Decode in place, because a variable would be allocated for each element.
			item(c, &(*v)[len(*v)-1])
		}
	}
}

// Table encodes or decodes a map whose keys are not known in advance, with value for each element.
// It encodes the keys in sorted order. nil stays nil.
func Table[V any](c *Codec, v *map[string]V, value func(*Codec, *V)) {
	switch {
	case c.writing && *v == nil:
		c.Nil()
	case c.writing:
		c.buf = appendMapLen(c.buf, len(*v))
		var keyBuf [16]string // most tables fit, and then their keys need no allocation
		keys := slices.AppendSeq(keyBuf[:0], maps.Keys(*v))
		slices.Sort(keys)
		var element V
		for _, key := range keys {
			c.buf = appendString(c.buf, key, c.old)
			element = (*v)[key]
			value(c, &element)
		}

	// Decoding. nextNil consumes the nil that it finds.
	case c.nextNil():
		*v = nil
	default:
		n := c.mapLen()
		*v = make(map[string]V, c.room(n))

		// Maps of strings, such as tags, are decoded without calling value. The variable that it
		// needs would be allocated for each table.
		if texts, ok := any(*v).(map[string]string); ok {
			for ; n > 0 && c.err == nil; n-- {
				key := c.share(c.nextKey())
				raw, _ := c.raw()
				texts[key] = c.share(raw)
			}
			return
		}

		var element V
		for ; n > 0 && c.err == nil; n-- {
			key := c.share(c.nextKey())
			value(c, &element)
			(*v)[key] = element
		}
	}
}
