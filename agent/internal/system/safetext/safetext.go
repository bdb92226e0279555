// Package safetext escapes the characters by which the text of a user or member could control a
// terminal, or change how the rest of a line appears. It is pure.
package safetext

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Escape writes these as in Go, such as \x1b or \u202e:
//   - control characters
//   - the marks for the direction of text, which can reverse a line
//   - Unicode's separators of lines and paragraphs
//   - bytes that are not UTF-8
//
// Other invisible characters stay, because emoji and several scripts need them. So does a character for
// which keep returns true. keep gets the text from that character on.
func Escape(text string, keep func(rest string) bool) string {
	var b strings.Builder
	copied := 0 // the bytes of text that b has
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRuneInString(text[i:])
		invalid := r == utf8.RuneError && size == 1
		if (invalid || isUnsafe(r)) && !keep(text[i:]) {
			b.WriteString(text[copied:i])
			b.WriteString(strings.Trim(strconv.Quote(text[i:i+size]), `"`))
			copied = i + size
		}
		i += size
	}

	if copied == 0 {
		return text
	}
	return b.String() + text[copied:]
}

func isUnsafe(r rune) bool {
	if r <= unicode.MaxLatin1 {
		return unicode.IsControl(r)
	}
	return unicode.In(r, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// Line is Escape for the text of one line. Only tabs stay.
func Line(text string) string {
	return Escape(text, func(rest string) bool { return rest[0] == '\t' })
}

// JSON is Escape for encoded JSON, which still decodes to the same values. The encoder has escaped
// the control characters of ASCII in strings, apart from DEL, which terminals ignore.
func JSON(text string) string {
	return Escape(text, func(rest string) bool { return rest[0] < utf8.RuneSelf })
}
