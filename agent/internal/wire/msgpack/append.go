package msgpack

import "encoding/binary"

func appendBool(b []byte, v bool) []byte {
	if v {
		return append(b, formatTrue)
	}
	return append(b, formatFalse)
}

func appendUint(b []byte, v uint64) []byte {
	switch {
	case v < 1<<7:
		return append(b, byte(v))
	case v < 1<<8:
		return append(b, formatUint8, byte(v))
	case v < 1<<16:
		return binary.BigEndian.AppendUint16(append(b, formatUint16), uint16(v))
	case v < 1<<32:
		return binary.BigEndian.AppendUint32(append(b, formatUint32), uint32(v))
	default:
		return binary.BigEndian.AppendUint64(append(b, formatUint64), v)
	}
}

// appendInt writes positive numbers above 127 in the signed formats, like go-msgpack v2 (Serf
// reference 0).
func appendInt(b []byte, v int64) []byte {
	switch {
	case v >= -32 && v < 1<<7:
		return append(b, byte(v))
	case v >= -1<<7 && v < 1<<7:
		return append(b, formatInt8, byte(v))
	case v >= -1<<15 && v < 1<<15:
		return binary.BigEndian.AppendUint16(append(b, formatInt16), uint16(v))
	case v >= -1<<31 && v < 1<<31:
		return binary.BigEndian.AppendUint32(append(b, formatInt32), uint32(v))
	default:
		return binary.BigEndian.AppendUint64(append(b, formatInt64), uint64(v))
	}
}

// appendString writes text. With old, it avoids str8, which the old format of msgpack lacks.
func appendString[T ~string | ~[]byte](b []byte, s T, old bool) []byte {
	n := len(s)
	switch {
	case n < 32:
		b = append(b, fixStr|byte(n))
	case n < 1<<8 && !old:
		b = append(b, formatStr8, byte(n))
	default:
		b = appendLen(b, n, formatStr16)
	}
	return append(b, s...)
}

// appendMapLen and appendArrayLen begin a map or an array.
func appendMapLen(b []byte, n int) []byte   { return appendShortLen(b, n, fixMap, formatMap16) }
func appendArrayLen(b []byte, n int) []byte { return appendShortLen(b, n, fixArray, formatArray16) }

// appendShortLen writes a length below 16 into the low bits of the format byte short, and a larger
// one after the format byte long.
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
