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

	// After an error, text has what comes before the fault, which gives the number of its line.
	text, err := toUTF8(data)
	text = toLF(bytes.TrimPrefix(text, []byte("\uFEFF")))
	if err != nil {
		return nil, errorAfter(text, err)
	}

	// A zero byte is an error, except at the end: a crash can leave zeros there, and some parsers can
	// use the text before them.
	beforePadding := bytes.TrimRight(text, "\x00")
	if i := bytes.IndexByte(beforePadding, 0); i >= 0 {
		return nil, errorAfter(text[:i], errZero)
	}
	return text, nil
}

// errorAfter adds a line number to err. before is the text that precedes the fault.
func errorAfter(before []byte, err error) error {
	return fmt.Errorf("line %d: %w", 1+bytes.Count(before, []byte("\n")), err)
}

var (
	errZero  = errors.New("there is a zero byte: this is not text, or it mixes UTF-8 and UTF-16")
	errUTF16 = errors.New("the text is damaged or incomplete UTF-16; save it as UTF-8")
	errUTF32 = errors.New("the text is UTF-32; save it as UTF-8")
)

// readAll reads r to its end, and fails if it has more than limit bytes. It collects parts instead of
// growing one buffer, so refusing endless input takes only about limit bytes of memory. A regular
// file that is too large is refused without reading it.
func readAll(r io.Reader, limit int) ([]byte, error) {
	errTooLarge := fmt.Errorf("it is larger than the limit of %d bytes", limit)
	if limit%(1<<20) == 0 {
		errTooLarge = fmt.Errorf("it is larger than the limit of %d MiB", limit>>20)
	}

	partSize := 4096
	if f, ok := r.(fs.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			if info.Size() > int64(limit) {
				return nil, errTooLarge
			}
			partSize = int(info.Size()) + 1 // with the extra byte, the first part reaches the end of the file
		}
	}

	var parts [][]byte
	size := 0
	for {
		part, err := readPart(r, partSize)
		parts = append(parts, part)
		size += len(part)
		if size > limit {
			return nil, errTooLarge
		}
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, err
		}
		partSize = min(2*size, 1<<20)
	}

	if len(parts) == 1 {
		return parts[0], nil
	}
	return bytes.Join(parts, nil), nil
}

// readPart reads until it has size bytes, or r returns an error. Unlike io.ReadFull, it returns that
// error unchanged.
func readPart(r io.Reader, size int) ([]byte, error) {
	part := make([]byte, size)
	filled := 0
	for filled < size {
		n, err := r.Read(part[filled:])
		filled += n
		if err != nil {
			return part[:filled], err
		}
	}
	return part, nil
}

// toUTF8 converts UTF-16, which the operator > writes in Windows PowerShell. It refuses UTF-32, and
// returns other data unchanged. With an error, it returns the text before the fault.
func toUTF8(data []byte) ([]byte, error) {
	var head [4]byte
	copy(head[:], data)

	utf32Mark := head == [4]byte{0xFF, 0xFE, 0, 0} || head == [4]byte{0, 0, 0xFE, 0xFF}
	if len(data) >= 4 && utf32Mark {
		return nil, errUTF32
	}

	littleEndianMark := head[0] == 0xFF && head[1] == 0xFE
	bigEndianMark := head[0] == 0xFE && head[1] == 0xFF

	// Without a byte order mark, UTF-16 is recognised if it begins with an ASCII character, whose high
	// byte is zero, and has a second character.
	hasSecond := head[2] != 0 || head[3] != 0
	littleEndianASCII := head[0] != 0 && head[1] == 0 && hasSecond
	bigEndianASCII := head[0] == 0 && head[1] != 0 && hasSecond

	switch {
	case littleEndianMark || littleEndianASCII:
		return decodeUTF16(data, binary.LittleEndian)
	case bigEndianMark || bigEndianASCII:
		return decodeUTF16(data, binary.BigEndian)
	default:
		return data, nil
	}
}

// decodeUTF16 converts UTF-16 to UTF-8. If data has a broken surrogate pair or an odd length, it
// returns the text before the fault, and errUTF16.
func decodeUTF16(data []byte, order binary.ByteOrder) ([]byte, error) {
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
