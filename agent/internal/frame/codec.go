package frame

import (
	"fmt"
	"sync"

	"github.com/hashicorp/go-msgpack/v2/codec"

	"github.com/gossip/gossip/agent/api"
)

// handle has the msgpack options of the protocol: the new format, with sorted map keys.
var handle = newHandle()

func newHandle() *codec.MsgpackHandle {
	h := &codec.MsgpackHandle{WriteExt: true}
	h.Canonical = true
	return h
}

// Coders are reused, because creating one costs more than a small message.
var (
	encoders = sync.Pool{New: func() any { return codec.NewEncoderBytes(new([]byte), handle) }}
	decoders = sync.Pool{New: func() any { return codec.NewDecoderBytes(idleBuffer, handle) }}
)

// idleBuffer is the buffer of an idle coder, so that it keeps no message in memory.
var idleBuffer = []byte{}

// Append appends the encoding of v, a struct of package api, to b. The largest and the most frequent
// messages take a fast path without reflection.
func Append(b []byte, v any) ([]byte, error) {
	switch v := v.(type) {
	case api.ResponseHeader:
		if v.Detail == "" { // the fast path lacks this field
			return appendResponseHeader(b, &v), nil
		}
	case api.UserEventRecord:
		return appendUserEvent(b, &v), nil
	case api.MembersResponse:
		return appendMembersResponse(b, &v), nil
	case api.WatchRecord:
		return appendWatchRecord(b, &v), nil
	case api.MemberEventRecord:
		return appendMemberEvent(b, &v), nil
	}
	return appendValue(b, v)
}

// Decode decodes a value that Reader.Next returned into v, a pointer to a struct of package api. v
// shares no memory with b. Unknown keys are ignored, and missing ones leave their field unchanged,
// as in Serf.
func Decode(b []byte, v any) error {
	switch v := v.(type) {
	case *api.MembersResponse:
		return decodeMembersResponse(b, v)
	case *api.WatchRecord:
		return decodeWatchRecord(b, v)
	}

	_, err := decodeValue(b, v)
	return err
}

// appendValue appends v to b with the msgpack library, which uses reflection.
func appendValue(b []byte, v any) ([]byte, error) {
	e := encoders.Get().(*codec.Encoder)
	out := b[len(b):] // uses the room behind b if it is enough
	e.ResetBytes(&out)
	if err := e.Encode(v); err != nil {
		return b, fmt.Errorf("encoding %T: %w", v, err)
	}
	b = append(b, out...)

	idle := idleBuffer
	e.ResetBytes(&idle)
	encoders.Put(e)
	return b, nil
}

// decodeValue decodes the first value in b and returns its length.
func decodeValue(b []byte, v any) (n int, err error) {
	// The library converts its own panics to errors. If it misses one, a peer must not be able to
	// end the process.
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("decoding %T: %v", v, p)
		}
	}()

	d := decoders.Get().(*codec.Decoder)
	d.ResetBytes(b)
	if err := d.Decode(v); err != nil {
		return 0, fmt.Errorf("decoding %T: %w", v, err)
	}
	n = d.NumBytesRead()

	d.ResetBytes(idleBuffer)
	decoders.Put(d) // after an error it is not reused
	return n, nil
}
