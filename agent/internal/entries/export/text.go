package export

import (
	"bytes"
	"encoding/binary"
	"errors"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

var errUTF16 = errors.New("the input is damaged or incomplete UTF-16")

// toUTF8 removes a byte order mark, and converts UTF-16, which > writes in Windows PowerShell. JSON
// begins with an ASCII character, so UTF-16 is also recognised without the mark. With an error, it
// returns the text before it.
func toUTF8(data []byte) ([]byte, error) {
	var order binary.ByteOrder
	switch {
	case len(data) < 2:
		return data, nil
	case data[0] == 0xFF && data[1] == 0xFE, data[0] != 0 && data[1] == 0:
		order = binary.LittleEndian
	case data[0] == 0xFE && data[1] == 0xFF, data[0] == 0 && data[1] != 0:
		order = binary.BigEndian
	default:
		return bytes.TrimPrefix(data, []byte("\uFEFF")), nil
	}
	text := make([]byte, 0, len(data)/2)
	for ; len(data) >= 2; data = data[2:] {
		r := rune(order.Uint16(data))
		if utf16.IsSurrogate(r) {
			if data = data[2:]; len(data) < 2 {
				return text, errUTF16
			}
			if r = utf16.DecodeRune(r, rune(order.Uint16(data))); r == utf8.RuneError {
				return text, errUTF16
			}
		}
		text = utf8.AppendRune(text, r)
	}
	if len(data) > 0 {
		return text, errUTF16
	}
	return bytes.TrimPrefix(text, []byte("\uFEFF")), nil
}

// hasLoneSurrogate reports whether a valid JSON string has half of an escaped UTF-16 pair.
func hasLoneSurrogate(quoted []byte) bool {
	open := false // the last character was a first half
	for i := 0; i < len(quoted); i++ {
		var unit uint64
		if quoted[i] == '\\' {
			if i++; quoted[i] == 'u' {
				unit, _ = strconv.ParseUint(string(quoted[i+1:i+5]), 16, 16)
				i += 4
			}
		}
		if open != (unit&0xFC00 == 0xDC00) {
			return true
		}
		open = unit&0xFC00 == 0xD800
	}
	return false
}
