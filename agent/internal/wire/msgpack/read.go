package msgpack

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// Errors in msgpack values. The texts complete "field LTime: ".
var (
	errShort    = errors.New("ends too early")
	errNegative = errors.New("negative number for an unsigned field")
	errOverflow = errors.New("number out of range")
	errRawRange = errors.New("longer than the message")
)

// reader reads msgpack values from buf. After the first error, every read returns a zero value. It
// reads the old and the new msgpack format, because agents use both.
type reader struct {
	buf []byte
	key []byte // current map key, for error messages
	err error
}

// fail records the first error with the current key, and discards the rest of the input.
func (r *reader) fail(err error) {
	if r.err != nil {
		return
	}
	if len(r.key) > 0 {
		err = fmt.Errorf("field %.32q: %w", r.key, err)
	}
	r.err = err
	r.buf = nil
}

func (r *reader) byte() byte {
	if len(r.buf) == 0 {
		r.fail(errShort)
		return 0
	}
	c := r.buf[0]
	r.buf = r.buf[1:]
	return c
}

// take returns the next n bytes without copying them.
func (r *reader) take(n uint64) []byte {
	if n > uint64(len(r.buf)) {
		r.fail(errRawRange)
		return nil
	}
	v := r.buf[:n:n]
	r.buf = r.buf[n:]
	return v
}

// number reads a big-endian number of 1, 2, 4 or 8 bytes.
func (r *reader) number(size int) uint64 {
	if len(r.buf) < size {
		r.fail(errShort)
		return 0
	}
	var v uint64
	switch size {
	case 1:
		v = uint64(r.buf[0])
	case 2:
		v = uint64(binary.BigEndian.Uint16(r.buf))
	case 4:
		v = uint64(binary.BigEndian.Uint32(r.buf))
	case 8:
		v = binary.BigEndian.Uint64(r.buf)
	}
	r.buf = r.buf[size:]
	return v
}

// nextNil consumes a nil if one comes next.
func (r *reader) nextNil() bool {
	if len(r.buf) > 0 && r.buf[0] == nilByte {
		r.buf = r.buf[1:]
		return true
	}
	return false
}

func (r *reader) wrongKind(c byte, want string) {
	if r.err == nil {
		r.fail(fmt.Errorf("%s expected, not %s", want, kindOf(c)))
	}
}

// kindOf names the kind of value that begins with the format byte c, for error messages. The ranges
// of the "fix" formats are adjacent, so each case tests only where its range ends.
func kindOf(c byte) string {
	switch {
	case c <= maxFixInt, c >= negativeFixInt, c >= formatUint8 && c <= formatInt64:
		return "a number"
	case c < fixArray, c == formatMap16, c == formatMap32:
		return "a map"
	case c < fixStr, c == formatArray16, c == formatArray32:
		return "an array"
	case c <= maxFixStr, c >= formatStr8 && c <= formatStr32, c >= formatBin8 && c <= formatBin32:
		return "text or bytes"
	case c == nilByte:
		return "nil"
	case c == formatFalse, c == formatTrue:
		return "a boolean"
	case c == formatFloat32, c == formatFloat64:
		return "a fraction"
	default:
		return fmt.Sprintf("format byte %#x", c)
	}
}

// mapLen reads the header of a map. nil counts as an empty map.
func (r *reader) mapLen() int { return r.items(fixMap, formatMap16, "a map") }

// arrayLen reads the header of an array. nil counts as an empty array.
func (r *reader) arrayLen() int { return r.items(fixArray, formatArray16, "an array") }

// items reads the header of a map or an array, and returns its length. The format byte short has the
// length in its low bits. The format long is followed by 16 bits, and the next format by 32.
func (r *reader) items(short, long byte, want string) int {
	c := r.byte()
	switch {
	case c&0xf0 == short:
		return int(c & 0x0f)
	case c == nilByte:
		return 0
	case c == long:
		return int(r.number(2))
	case c == long+1:
		return r.length(r.number(4))
	}
	r.wrongKind(c, want)
	return 0
}

// length rejects lengths above the number of remaining bytes, so that callers can allocate memory
// by it.
func (r *reader) length(n uint64) int {
	if n > uint64(len(r.buf)) {
		r.fail(errShort)
		return 0
	}
	return int(n)
}

// raw reads text or bytes in any format, without copying. ok is false for nil.
func (r *reader) raw() (v []byte, ok bool) {
	c := r.byte()
	switch {
	case c&0xe0 == fixStr:
		return r.take(uint64(c & 0x1f)), true
	case c == nilByte:
		return nil, false
	case c == formatStr8, c == formatBin8:
		return r.take(r.number(1)), true
	case c == formatStr16, c == formatBin16:
		return r.take(r.number(2)), true
	case c == formatStr32, c == formatBin32:
		return r.take(r.number(4)), true
	}
	r.wrongKind(c, "text or bytes")
	return nil, false
}

// nextKey reads a map key and stores it for error messages.
func (r *reader) nextKey() []byte {
	r.key, _ = r.raw()
	return r.key
}

func (r *reader) string() string {
	v, _ := r.raw()
	return string(v)
}

// bytes returns a copy. nil stays nil, and empty stays empty.
func (r *reader) bytes() []byte {
	v, ok := r.raw()
	if !ok || r.err != nil {
		return nil
	}
	return append(make([]byte, 0, len(v)), v...)
}

func (r *reader) bool() bool {
	c := r.byte()
	switch c {
	case formatFalse, nilByte:
		return false
	case formatTrue:
		return true
	}
	r.wrongKind(c, "a boolean")
	return false
}

// integer reads an integer of any format. It returns the 64 bits, in two's complement if the number
// is negative. nil counts as 0.
func (r *reader) integer() (bits uint64, negative bool) {
	c := r.byte()

	// Small numbers are the format byte itself.
	switch {
	case c <= maxFixInt:
		return uint64(c), false
	case c >= negativeFixInt:
		return uint64(int64(int8(c))), true
	}

	var v int64
	switch c {
	case nilByte:
		return 0, false
	case formatUint8:
		return r.number(1), false
	case formatUint16:
		return r.number(2), false
	case formatUint32:
		return r.number(4), false
	case formatUint64:
		return r.number(8), false
	case formatInt8:
		v = int64(int8(r.number(1)))
	case formatInt16:
		v = int64(int16(r.number(2)))
	case formatInt32:
		v = int64(int32(r.number(4)))
	case formatInt64:
		v = int64(r.number(8))
	default:
		r.wrongKind(c, "a whole number")
	}
	return uint64(v), v < 0
}

// uint reads an unsigned number up to limit.
func (r *reader) uint(limit uint64) uint64 {
	v, negative := r.integer()
	switch {
	case negative:
		r.fail(errNegative)
		return 0
	case v > limit:
		r.fail(errOverflow)
		return 0
	}
	return v
}

func (r *reader) int64() int64 {
	v, negative := r.integer()
	if !negative && v > math.MaxInt64 {
		r.fail(errOverflow)
		return 0
	}
	return int64(v)
}

// skip skips one value of any kind. It counts instead of recursing, because deeply nested input
// could exhaust the stack.
func (r *reader) skip() {
	for todo := uint64(1); todo > 0 && r.err == nil; todo-- {
		c := r.byte()
		h := &Heads[c]
		if !h.Valid {
			r.wrongKind(c, "a value")
			return
		}

		// A value has size bytes of its own, and items nested values. If it has a length field, of
		// h.Width bytes, that counts either bytes, or entries of h.Each values: 1 in arrays, 2 in maps.
		size := uint64(h.Size)
		items := uint64(h.Items)
		if h.Width > 0 {
			n := r.number(h.Width)
			if h.Each == 0 {
				size += n
			}
			items = n * uint64(h.Each)
		}
		r.take(size)
		todo += items
	}
}
