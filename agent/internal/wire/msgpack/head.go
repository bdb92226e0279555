package msgpack

// Head says what follows the first byte of a value.
type Head struct {
	Valid bool
	Size  int // bytes
	Items int // values inside
	Width int // bytes of a length; 0 means that there is none
	Each  int // values for each unit of the length; 0 means that the length counts bytes
}

// Heads has the heads by first byte.
var Heads = func() (heads [256]Head) {
	for c := range heads {
		h := &heads[c]
		h.Valid = c != 0xc1
		switch {
		case c < 0x80, c >= 0xe0, c >= 0xc0 && c <= 0xc3: // small integers, nil and booleans
		case c < 0x90:
			h.Items = 2 * (c & 0x0f)
		case c < 0xa0:
			h.Items = c & 0x0f
		case c < 0xc0:
			h.Size = c & 0x1f
		case c <= 0xc6: // bytes
			h.Width = 1 << (c - 0xc4)
		case c <= 0xc9: // extensions: a type, and bytes
			h.Width = 1 << (c - 0xc7)
			h.Size = 1
		case c <= 0xcb: // fractions
			h.Size = 4 << (c - 0xca)
		case c <= 0xcf:
			h.Size = 1 << (c - 0xcc)
		case c <= 0xd3:
			h.Size = 1 << (c - 0xd0)
		case c <= 0xd8: // extensions of a fixed length
			h.Size = 1 + 1<<(c-0xd4)
		case c <= 0xdb: // text
			h.Width = 1 << (c - 0xd9)
		case c <= 0xdd: // arrays
			h.Width = 2 << (c - 0xdc)
			h.Each = 1
		default: // maps
			h.Width = 2 << (c - 0xde)
			h.Each = 2
		}
	}
	return heads
}()
