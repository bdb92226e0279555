package wire

import (
	"errors"
	"fmt"

	"github.com/gossip/gossip/agent/internal/wire/msgpack"
)

// Filter is one condition of a query on its receivers: a *NodeFilter or a *TagFilter (Serf
// reference 1.6).
type Filter interface{ isFilter() }

// NodeFilter selects members by name.
type NodeFilter struct{ Names []string }

// TagFilter selects the members whose tag matches a regular expression. A missing tag counts as
// empty.
type TagFilter struct{ Tag, Expr string }

func (*NodeFilter) isFilter() {}
func (*TagFilter) isFilter()  {}

const (
	filterNode = 0
	filterTag  = 1
)

// EncodeNodeFilter returns an element of Query.Filters.
func EncodeNodeFilter(names []string) []byte {
	c := msgpack.OldEncoder([]byte{filterNode})
	texts(&c, &names)
	return c.Bytes()
}

// EncodeTagFilter returns an element of Query.Filters.
func EncodeTagFilter(tag, expr string) []byte {
	c := msgpack.OldEncoder([]byte{filterTag})
	c.Object((&TagFilter{Tag: tag, Expr: expr}).fields)
	return c.Bytes()
}

// DecodeFilter decodes an element of Query.Filters. If that fails, no member answers the query.
func DecodeFilter(b []byte) (Filter, error) {
	if len(b) == 0 {
		return nil, errors.New("query has an empty filter")
	}

	// The first byte is the type of the filter, and the rest is msgpack.
	c := msgpack.Decoder(b[1:])
	var f Filter
	switch b[0] {
	case filterNode:
		names := &NodeFilter{}
		texts(&c, &names.Names)
		f = names
	case filterTag:
		tag := &TagFilter{}
		c.Object(tag.fields)
		f = tag
	default:
		return nil, fmt.Errorf("query has unrecognized filter type: %d", b[0])
	}

	if err := c.Err(); err != nil {
		return nil, fmt.Errorf("failed to decode query filter: %w", err)
	}
	return f, nil
}
