package consulapi

import (
	"bytes"
	"encoding/json"
	"io"
	"sync"
)

// A textList is a body whose items have cached JSON, so that an answer encodes only what has changed.
type textList interface {
	texts(yield func([]byte) bool)
}

// encodeText returns the JSON of a shape for a cache.
func encodeText(shape any) []byte {
	text, err := json.Marshal(shape)
	if err != nil { // impossible for these types
		return []byte("null")
	}
	return bytes.Clone(text) // without spare capacity
}

// listSize returns the number of bytes that sendList writes.
func listSize(l textList) int {
	n := len("[")
	for text := range l.texts {
		n += len(text) + len(",")
	}
	return max(n, len("[]"))
}

// listPart is about how many bytes of a list a client holds while it reads.
const listPart = 128 << 10

// parts are buffers for sendList. Load balancers ask for these lists often.
var parts = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// sendList writes a list as JSON, in parts of about listPart bytes.
func sendList(w io.Writer, l textList) error {
	part := parts.Get().(*bytes.Buffer)
	defer parts.Put(part)
	part.Reset()

	part.WriteByte('[')
	separator := ""
	for text := range l.texts {
		if part.Len()+len(text) >= listPart {
			if _, err := part.WriteTo(w); err != nil {
				return err
			}
		}
		part.WriteString(separator)
		part.Write(text)
		separator = ","
	}

	part.WriteByte(']')
	_, err := part.WriteTo(w)
	return err
}
