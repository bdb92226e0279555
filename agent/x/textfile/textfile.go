// Package textfile reads text as editors and shells save it: in UTF-8, or in UTF-16 with a byte
// order mark, and with any line ends. All programs read the files of users through it.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const (
	// MaxSize is the limit of [ReadFile] in bytes.
	MaxSize = 16 << 20
	// MaxDepth is the maximum nesting of lists and objects that parsers of the text accept.
	MaxDepth = 100
)

// ReadFile is [Read] for a file of up to [MaxSize] bytes. The error is an *fs.PathError.
func ReadFile(path string) ([]byte, error) {
	f, err := Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()

	text, err := Read(f, MaxSize)
	if _, named := errors.AsType[*fs.PathError](err); err != nil && !named {
		err = &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return text, err
}

// Read returns the text of r without a byte order mark, and with LF as its only line end. UTF-16
// becomes UTF-8, with U+FFFD for half a character. Other bytes stay as they are, even if they are not
// valid UTF-8: they may be in a comment. More than limit bytes are an error.
func Read(r io.Reader, limit int) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if err != nil {
		return nil, err
	}
	if len(data) > limit {
		return nil, errTooLarge(limit)
	}

	text, _, err := transform.Bytes(unicode.BOMOverride(transform.Nop), data)
	if err != nil {
		return nil, err
	}
	text = toLF(text)

	// A zero byte is an error, except at the end: a crash can leave zeros there, and some parsers can
	// use the text before them.
	beforePadding := bytes.TrimRight(text, "\x00")
	if i := bytes.IndexByte(beforePadding, 0); i >= 0 {
		return nil, fmt.Errorf("line %d: %w", 1+bytes.Count(text[:i], []byte("\n")), errZero)
	}
	return text, nil
}

var errZero = errors.New("there is a zero byte, as in UTF-32, or in UTF-16 without a byte order mark; save the file as UTF-8")

func errTooLarge(limit int) error {
	if limit%(1<<20) == 0 {
		return fmt.Errorf("it is larger than the limit of %d MiB", limit>>20)
	}
	return fmt.Errorf("it is larger than the limit of %d bytes", limit)
}

// toLF replaces CR LF and CR by LF, in place.
func toLF(text []byte) []byte {
	out := text[:0]
	for {
		line, rest, found := bytes.Cut(text, []byte("\r"))
		out = append(out, line...)
		if !found {
			return out
		}
		out = append(out, '\n')
		text = bytes.TrimPrefix(rest, []byte("\n"))
	}
}
