package wire

import (
	"errors"
	"fmt"

	"github.com/gossip/gossip/agent/internal/wire/msgpack"
)

// TagsLimit is the maximum size of a member's encoded tags: memberlist's limit for a node's meta.
const TagsLimit = 512

// tagsMagic is the first byte of a meta with a map of tags. Without it, the meta is the value of
// the tag "role", as in protocol version 2.
const tagsMagic = 0xff

// ErrTagsTooLong means that the tags exceed TagsLimit.
var ErrTagsTooLong = errors.New("Encoded length of tags exceeds limit of 512 bytes") //nolint:staticcheck // Serf's words

// EncodeTags returns tags as a node's meta for the given version of Serf's protocol (Serf reference
// 1.7). Keys are sorted, because memberlist announces an update whenever the bytes differ. Version
// 2 has only the tag "role". The error is ErrTagsTooLong.
func EncodeTags(values map[string]string, protocol uint8) ([]byte, error) {
	var meta []byte
	if protocol < 3 {
		meta = []byte(values["role"])
	} else {
		if values == nil {
			values = map[string]string{}
		}
		c := msgpack.OldEncoder([]byte{tagsMagic})
		tags(&c, &values)
		meta = c.Bytes()
	}
	if len(meta) > TagsLimit {
		return nil, ErrTagsTooLong
	}
	return meta, nil
}

// DecodeTags returns the tags in a node's meta, never nil. If the meta is invalid, the map is
// empty.
func DecodeTags(meta []byte) (map[string]string, error) {
	if len(meta) == 0 || meta[0] != tagsMagic {
		return map[string]string{"role": string(meta)}, nil
	}
	c := msgpack.Decoder(meta[1:])
	var values map[string]string
	tags(&c, &values)
	if err := c.Err(); err != nil {
		return map[string]string{}, fmt.Errorf("damaged tags: %w", err)
	}
	if values == nil {
		values = map[string]string{}
	}
	return values, nil
}
