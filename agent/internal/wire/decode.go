package wire

import (
	"errors"
	"fmt"

	"github.com/gossip/gossip/agent/internal/wire/msgpack"
)

// ErrEmpty means that a message has no bytes. Serf ignores such messages silently.
var ErrEmpty = errors.New("empty message")

// UnknownTypeError means that a message has an unexpected type.
type UnknownTypeError struct{ Type Type }

func (e *UnknownTypeError) Error() string {
	return fmt.Sprintf("received message of unknown type: %d", uint8(e.Type))
}

// DecodeError means that a message of the given type is invalid.
type DecodeError struct {
	Type Type
	Err  error
}

func (e *DecodeError) Error() string {
	return fmt.Sprintf("error decoding %s message: %v", e.Type, e.Err)
}

// Unwrap returns the cause.
func (e *DecodeError) Unwrap() error { return e.Err }

// Decode decodes a memberlist user message: a *Leave, *Join, *UserEvent, *Query, *QueryResponse or
// *Relay. The result shares no memory with raw. The error is ErrEmpty, an *UnknownTypeError or a
// *DecodeError.
func Decode(raw []byte) (Message, error) {
	if len(raw) == 0 {
		return nil, ErrEmpty
	}

	var m Message
	switch t := Type(raw[0]); t {
	case TypeLeave:
		m = &Leave{}
	case TypeJoin:
		m = &Join{}
	case TypeUserEvent:
		m = &UserEvent{}
	case TypeQuery:
		m = &Query{}
	case TypeQueryResponse:
		m = &QueryResponse{}
	case TypeRelay:
		m = &Relay{}
	default:
		return nil, &UnknownTypeError{t}
	}

	if err := decode(raw, m); err != nil {
		return nil, err
	}
	return m, nil
}

// decode decodes the fields of a message. The error is a *DecodeError.
func decode(raw []byte, m Message) error {
	c := msgpack.Decoder(raw[1:])
	c.Object(m.fields)
	err := c.Err()
	if r, ok := m.(*Relay); ok {
		r.Inner = append([]byte(nil), c.Bytes()...) // the rest is a message of any type
		if err == nil && !r.DestAddr.Addr().IsValid() {
			err = errors.New("no destination address")
		}
	}
	if err != nil {
		return &DecodeError{m.Type(), err}
	}
	return nil
}

// DecodePushPull decodes the user state of a push/pull. The errors have the same text as Serf's,
// for the log.
func DecodePushPull(raw []byte) (*PushPull, error) {
	switch {
	case len(raw) == 0:
		return nil, errors.New("Remote state is zero bytes") //nolint:staticcheck // Serf's words
	case Type(raw[0]) != TypePushPull:
		return nil, fmt.Errorf("Remote state has bad type prefix: %d", raw[0]) //nolint:staticcheck // Serf's words
	}
	m := &PushPull{}
	if err := decode(raw, m); err != nil {
		return nil, fmt.Errorf("Failed to decode remote state: %w", err) //nolint:staticcheck // Serf's words
	}
	return m, nil
}

// DecodeConflict decodes the payload of a response to a _serf_conflict query. It returns nil if the
// sender does not know the member.
func DecodeConflict(payload []byte) (*Member, error) {
	if len(payload) == 0 {
		return nil, ErrEmpty
	}
	if t := Type(payload[0]); t != TypeConflict {
		return nil, &UnknownTypeError{t}
	}

	if c := msgpack.Decoder(payload[1:]); c.Nil() {
		return nil, nil //nolint:nilnil // documented
	}
	m := &Member{}
	if err := decode(payload, m); err != nil {
		return nil, err
	}
	return m, nil
}

// DecodeKeyRequest decodes the payload of a _serf_*-key query. Like Serf, it ignores the type byte.
func DecodeKeyRequest(payload []byte) (*KeyRequest, error) {
	if len(payload) == 0 {
		return nil, errors.New("Invalid key request payload") //nolint:staticcheck // Serf's words
	}
	m := &KeyRequest{}
	if err := decode(payload, m); err != nil {
		return nil, err
	}
	return m, nil
}

// DecodeKeyResponse decodes the payload of a response to a _serf_*-key query. The errors have the
// same text as Serf's, because users see them as the message of the responding node.
func DecodeKeyResponse(payload []byte) (*KeyResponse, error) {
	if len(payload) == 0 || Type(payload[0]) != TypeKeyResponse {
		start := payload[:min(len(payload), 32)]
		return nil, fmt.Errorf("Invalid key query response type: %v", start) //nolint:staticcheck // Serf's words
	}
	m := &KeyResponse{}
	if err := decode(payload, m); err != nil {
		return nil, fmt.Errorf("Failed to decode key query response: %w", err) //nolint:staticcheck // Serf's words
	}
	return m, nil
}
