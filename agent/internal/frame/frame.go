// Package frame reads and writes the messages of an RPC connection (Serf reference 4.1): msgpack
// values without lengths or separators between them. Reader takes one value off a connection, and
// checks its form and size before it is decoded. Decode and Append convert between values and the
// structs of package api. Server and client use the package.
package frame

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/gossip/gossip/agent/internal/wire/msgpack"
)

// Errors of Reader.Next besides those of the connection.
var (
	ErrTooLarge  = errors.New("message exceeds the size limit")
	ErrTooDeep   = errors.New("message is nested too deeply")
	ErrMalformed = errors.New("not msgpack")
)

// maxDepth limits the nesting of maps and arrays, because the decoder is recursive. The deepest
// message is a list of members with their tags, which needs four levels.
const maxDepth = 16

// Reader splits a byte stream into msgpack values. It is for one goroutine.
type Reader struct{ br *bufio.Reader }

// NewReader returns a Reader that buffers r.
func NewReader(r io.Reader) *Reader { return &Reader{br: bufio.NewReaderSize(r, 16<<10)} }

// Wait blocks until the first byte of a value is there. At the end of the stream it returns io.EOF.
func (r *Reader) Wait() error {
	_, err := r.br.Peek(1)
	return err
}

// Next reads one value of at most limit bytes. The result uses buf if it has room. The value is
// valid: all its lengths match its bytes, so a decoder can rely on them. If the stream ends inside
// a value, the error is io.ErrUnexpectedEOF, and before a value io.EOF.
func (r *Reader) Next(buf []byte, limit int) ([]byte, error) {
	s := scan{r: r.br, buf: buf[:0], limit: limit}

	// left is a stack with an element for each open map or array: left[d] is the number of values
	// that are still to be read at depth d. Depth 0 has only the message itself.
	var left [maxDepth]int
	depth := 0
	left[0] = 1
	for {
		// Close the maps and arrays that are complete.
		for left[depth] == 0 {
			if depth == 0 {
				return s.buf, nil
			}
			depth--
		}

		left[depth]--
		children, err := s.value()
		if err != nil {
			if errors.Is(err, io.EOF) && len(s.buf) > 0 {
				err = io.ErrUnexpectedEOF
			}
			return s.buf, err
		}
		if children == 0 {
			continue
		}

		// The value opens a map or an array.
		if children > limit-len(s.buf) { // each value takes a byte at least
			return s.buf, tooLarge(limit)
		}
		depth++
		if depth == maxDepth {
			return s.buf, ErrTooDeep
		}
		left[depth] = children
	}
}

func tooLarge(limit int) error { return fmt.Errorf("%w of %d bytes", ErrTooLarge, limit) }

// scan reads the bytes of one value.
type scan struct {
	r     *bufio.Reader
	buf   []byte
	limit int
}

// value reads one value. Of a map or an array, it reads only the header, and returns how many keys
// and values follow.
func (s *scan) value() (children int, err error) {
	b, err := s.r.ReadByte()
	if err != nil {
		return 0, err
	}
	if len(s.buf) == s.limit {
		return 0, tooLarge(s.limit)
	}
	s.buf = append(s.buf, b)

	head := &msgpack.Heads[b]
	if !head.Valid {
		return 0, fmt.Errorf("%w: byte 0x%02x begins no value", ErrMalformed, b)
	}
	if head.Width == 0 {
		// The first byte alone determines the size.
		return head.Items, s.take(head.Size)
	}

	// A length follows. It counts the elements of a map or an array, and otherwise bytes.
	length, err := s.length(head.Width)
	if err != nil {
		return 0, err
	}
	if head.Each > 0 {
		return length * head.Each, nil // each element is one value in an array, and two in a map
	}
	return head.Items, s.take(head.Size + length)
}

// length reads a big-endian length. Lengths above the limit are errors, so the result fits an
// int32.
func (s *scan) length(width int) (int, error) {
	at := len(s.buf)
	if err := s.take(width); err != nil {
		return 0, err
	}

	var n uint32
	switch width {
	case 1:
		n = uint32(s.buf[at])
	case 2:
		n = uint32(binary.BigEndian.Uint16(s.buf[at:]))
	default:
		n = binary.BigEndian.Uint32(s.buf[at:])
	}

	if uint64(n) > uint64(s.limit) {
		return 0, tooLarge(s.limit)
	}
	return int(n), nil
}

// take appends n bytes. Memory grows with the received bytes, not with the announced length.
func (s *scan) take(n int) error {
	if n > s.limit-len(s.buf) {
		return tooLarge(s.limit)
	}
	for n > 0 {
		part, err := s.r.Peek(min(n, s.r.Size()))
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return err
		}
		s.buf = append(s.buf, part...)
		_, _ = s.r.Discard(len(part)) // they are buffered
		n -= len(part)
	}
	return nil
}
