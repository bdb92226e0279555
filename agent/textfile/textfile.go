// Package textfile reads text as editors and shells save it: in UTF-8 or UTF-16, with or without a
// byte order mark, and with any line ends. All programs read the files of users through it.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"unicode/utf16"
	"unicode/utf8"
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
// becomes UTF-8. Other bytes stay as they are, even if they are not valid UTF-8: they may be in a
// comment. More than limit bytes are an error.
func Read(r io.Reader, limit int) ([]byte, error) {
	data, err := readAll(r, limit)
	if err != nil {
		return nil, err
	}
	text, err := toUTF8(data)
	text = toLF(bytes.TrimPrefix(text, []byte("\uFEFF")))
	// A crash can leave zeros at the end of a file. Some parsers can use the text before them.
	if i := bytes.IndexByte(bytes.TrimRight(text, "\x00"), 0); err == nil && i >= 0 {
		text = text[:i]
		err = errZero
	}
	if err != nil {
		return nil, fmt.Errorf("line %d: %w", 1+bytes.Count(text, []byte("\n")), err)
	}
	return text, nil
}

var (
	errZero  = errors.New("there is a zero byte: this is not text, or it mixes UTF-8 and UTF-16")
	errUTF16 = errors.New("the text is damaged or incomplete UTF-16; save it as UTF-8")
	errUTF32 = errors.New("the text is UTF-32; save it as UTF-8")
)

// readAll needs no more memory than limit to refuse endless input, and none for a large file.
func readAll(r io.Reader, limit int) ([]byte, error) {
	tooLarge := fmt.Errorf("it is larger than the limit of %d bytes", limit)
	if limit%(1<<20) == 0 {
		tooLarge = fmt.Errorf("it is larger than the limit of %d MiB", limit>>20)
	}
	next := 4096
	if f, ok := r.(fs.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			if info.Size() > int64(limit) {
				return nil, tooLarge
			}
			next = int(info.Size()) + 1
		}
	}
	var parts [][]byte
	for size := 0; ; next = min(2*size, 1<<20) {
		part := make([]byte, next)
		n := 0
		var err error
		for n < len(part) && err == nil {
			var more int
			more, err = r.Read(part[n:])
			n += more
		}
		parts = append(parts, part[:n])
		size = size + n
		switch {
		case size > limit:
			return nil, tooLarge
		case err == nil:
		case !errors.Is(err, io.EOF):
			return nil, err
		case len(parts) == 1:
			return parts[0], nil
		default:
			return bytes.Join(parts, nil), nil
		}
	}
}

// toUTF8 converts UTF-16, which > writes in Windows PowerShell. Without a byte order mark, UTF-16
// is recognised if it begins with an ASCII character. With an error, it returns the text before it.
func toUTF8(data []byte) ([]byte, error) {
	var head [4]byte
	copy(head[:], data)
	var order binary.ByteOrder
	switch more := head[2] != 0 || head[3] != 0; {
	case len(data) >= 4 && (head == [4]byte{0xFF, 0xFE, 0, 0} || head == [4]byte{0, 0, 0xFE, 0xFF}):
		return nil, errUTF32
	case head[0] == 0xFF && head[1] == 0xFE, head[0] != 0 && head[1] == 0 && more:
		order = binary.LittleEndian
	case head[0] == 0xFE && head[1] == 0xFF, head[0] == 0 && head[1] != 0 && more:
		order = binary.BigEndian
	default:
		return data, nil
	}
	text := make([]byte, 0, len(data)/2)
	for ; len(data) >= 2; data = data[2:] {
		r := rune(order.Uint16(data))
		if utf16.IsSurrogate(r) {
			data = data[2:]
			if len(data) < 2 {
				return text, errUTF16
			}
			r = utf16.DecodeRune(r, rune(order.Uint16(data)))
			if r == utf8.RuneError {
				return text, errUTF16
			}
		}
		text = utf8.AppendRune(text, r)
	}
	if len(data) > 0 {
		return text, errUTF16
	}
	return text, nil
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
