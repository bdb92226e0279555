package bundle

import (
	"strings"

	"github.com/gossip/gossip/agent/internal/system/phrase"
)

// ID identifies a release of one service, with or without files.
type ID struct {
	Tag   string
	Files string // Header.Content and Header.Key with a dash between them, or ""
}

// ID returns the part of the header that differs between the releases of a service.
func (h Header) ID() ID { return ID{h.Tag, h.Content + "-" + h.Key} }

// IDOf returns what a value claims to be. A plain write can have stored any bytes; their beginning is
// then the Tag.
func IDOf(value []byte) ID {
	const most = 256 // more than a tag has
	if h, err := ParseHeader(value); err == nil {
		return h.ID()
	}
	return ID{Tag: strings.ToValidUTF8(string(value[:min(len(value), most)]), "?")}
}

// Key returns the ID of the key, or "" unless Files is valid.
func (id ID) Key() string {
	if content, key, _ := strings.Cut(id.Files, "-"); isID(content, contentIDSize) && isID(key, keyIDSize) {
		return key
	}
	return ""
}

// String returns the name for people, such as "v2 (3f9a)".
func (id ID) String() string {
	if id.Files == "" {
		return id.Tag
	}
	return id.Tag + " (" + id.Files[:min(len(id.Files), 4)] + ")"
}

// Name is ID.String for tables, with a short digest.
func Name(tag, files string) string { return ID{phrase.Release(tag), files}.String() }
