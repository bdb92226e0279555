// Package diff shows people how two values of an entry differ. It is pure.
package diff

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	unified "github.com/rogpeppe/go-internal/diff"
)

// Text returns a unified diff, one sentence for binary values, or "" if the values are equal. The
// result is safe for a terminal: control characters other than tabs are escaped.
func Text(oldName string, old []byte, newName string, next []byte) string {
	oldName = escape(oldName)
	newName = escape(newName)
	switch {
	case bytes.Equal(old, next):
		return ""
	case binary(old) || binary(next):
		return fmt.Sprintf("Binary values differ: %s has %d bytes, %s has %d bytes\n", oldName, len(old), newName, len(next))
	}

	// The first line only repeats the names.
	whole := string(unified.Diff(oldName, old, newName, next))
	_, text, _ := strings.Cut(whole, "\n")
	var out strings.Builder
	for line := range strings.Lines(text) {
		out.WriteString(escape(strings.TrimSuffix(line, "\n")) + "\n")
	}
	return out.String()
}

func binary(value []byte) bool { return !utf8.Valid(value) || bytes.IndexByte(value, 0) >= 0 }

func escape(text string) string {
	var out strings.Builder
	for _, r := range text {
		if r != '\t' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)) {
			out.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		} else {
			out.WriteRune(r)
		}
	}
	return out.String()
}
