package msgpack

import "encoding/binary"

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, 0xc3)
	}
	return append(b, 0xc2)
}

func appendUint(b []byte, v uint64) []byte {
	switch {
	case v < 1<<7:
		return append(b, byte(v))
	case v < 1<<8:
		return append(b, 0xcc, byte(v))
	case v < 1<<16:
		return binary.BigEndian.AppendUint16(append(b, 0xcd), uint16(v))
	case v < 1<<32:
		return binary.BigEndian.AppendUint32(append(b, 0xce), uint32(v))
	default:
		return binary.BigEndian.AppendUint64(append(b, 0xcf), v)
	}
}

// appendInt writes positive numbers above 127 in the signed formats, like go-msgpack v2 (Serf
// reference 0).
func appendInt(b []byte, v int64) []byte {
	switch {
	case v >= -32 && v < 1<<7:
		return append(b, byte(v))
	case v >= -1<<7 && v < 1<<7:
		return append(b, 0xd0, byte(v))
	case v >= -1<<15 && v < 1<<15:
		return binary.BigEndian.AppendUint16(append(b, 0xd1), uint16(v))
	case v >= -1<<31 && v < 1<<31:
		return binary.BigEndian.AppendUint32(append(b, 0xd2), uint32(v))
	default:
		return binary.BigEndian.AppendUint64(append(b, 0xd3), uint64(v))
	}
}

// appendString writes text, in the old format without the short form for up to 255 bytes.
func appendString[T ~string | ~[]byte](b []byte, s T, old bool) []byte {
	if n := len(s); n < 32 {
		b = append(b, 0xa0|byte(n))
	} else if n < 1<<8 && !old {
		b = append(b, 0xd9, byte(n))
	} else {
		b = appendLen(b, n, 0xda)
	}
	return append(b, s...)
}

// appendMapLen and appendArrayLen begin a map or an array.
func appendMapLen(b []byte, n int) []byte   { return appendShortLen(b, n, 0x80, 0xde) }
func appendArrayLen(b []byte, n int) []byte { return appendShortLen(b, n, 0x90, 0xdc) }

func appendShortLen(b []byte, n int, short, long byte) []byte {
	if n < 16 {
		return append(b, short|byte(n))
	}
	return appendLen(b, n, long)
}

// appendLen writes a length of 16 bits after the byte code, or one of 32 bits after the next code.
func appendLen(b []byte, n int, code byte) []byte {
	if n < 1<<16 {
		return binary.BigEndian.AppendUint16(append(b, code), uint16(n))
	}
	return binary.BigEndian.AppendUint32(append(b, code+1), uint32(n))
}
