package msgpack

// The first byte of a value is its format. The names are those of the msgpack specification. The
// "fix" formats up to fixStr, and negativeFixInt, are ranges with a length or a number in the low bits.
const (
	maxFixInt      = 0x7f // the bytes up to it are the numbers themselves
	fixMap         = 0x80
	fixArray       = 0x90
	fixStr         = 0xa0
	maxFixStr      = 0xbf
	formatUnused   = 0xc1
	formatFalse    = 0xc2
	formatTrue     = 0xc3
	formatBin8     = 0xc4
	formatBin16    = 0xc5
	formatBin32    = 0xc6
	formatExt8     = 0xc7
	formatExt32    = 0xc9
	formatFloat32  = 0xca
	formatFloat64  = 0xcb
	formatUint8    = 0xcc
	formatUint16   = 0xcd
	formatUint32   = 0xce
	formatUint64   = 0xcf
	formatInt8     = 0xd0
	formatInt16    = 0xd1
	formatInt32    = 0xd2
	formatInt64    = 0xd3
	formatFixExt1  = 0xd4
	formatFixExt16 = 0xd8
	formatStr8     = 0xd9
	formatStr16    = 0xda
	formatStr32    = 0xdb
	formatArray16  = 0xdc
	formatArray32  = 0xdd
	formatMap16    = 0xde
	formatMap32    = 0xdf
	negativeFixInt = 0xe0
)

// Head describes what follows the first byte of a value, so that a reader can skip the value without
// decoding it.
type Head struct {
	Valid bool
	Size  int // fixed number of bytes
	Items int // fixed number of nested values
	Width int // bytes of the length field; 0 means that there is none
	Each  int // nested values for each unit of the length; 0 means that the length counts bytes
}

// Heads has the heads by first byte.
var Heads = func() (heads [256]Head) {
	for c := range heads {
		h := &heads[c]
		h.Valid = c != formatUnused

		// Within a family, such as uint8 to uint64, each format has twice the size of the one before.
		switch {
		case c <= maxFixInt, c >= negativeFixInt, c >= nilByte && c <= formatTrue:
			// Small integers, nil and booleans have only this byte.
		case c < fixArray: // short maps: a key and a value for each entry
			h.Items = 2 * (c & 0x0f)
		case c < fixStr: // short arrays
			h.Items = c & 0x0f
		case c <= maxFixStr: // short text
			h.Size = c & 0x1f
		case c <= formatBin32: // bytes
			h.Width = 1 << (c - formatBin8)
		case c <= formatExt32: // extensions: a type, and bytes
			h.Width = 1 << (c - formatExt8)
			h.Size = 1
		case c <= formatFloat64:
			h.Size = 4 << (c - formatFloat32)
		case c <= formatUint64:
			h.Size = 1 << (c - formatUint8)
		case c <= formatInt64:
			h.Size = 1 << (c - formatInt8)
		case c <= formatFixExt16: // extensions of a fixed length
			h.Size = 1 + 1<<(c-formatFixExt1)
		case c <= formatStr32: // text
			h.Width = 1 << (c - formatStr8)
		case c <= formatArray32: // arrays
			h.Width = 2 << (c - formatArray16)
			h.Each = 1
		default: // maps
			h.Width = 2 << (c - formatMap16)
			h.Each = 2
		}
	}
	return heads
}()
