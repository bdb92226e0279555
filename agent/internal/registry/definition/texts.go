package definition

import (
	"strings"
	"unicode"
)

// Texts are the tags and the meta of a service in the field "exact" of an entry or a file. Version
// 0.11.0 writes it if they are not Plain, and has only their plain form in the usual fields.
type Texts struct {
	Tags []string          `json:"tags,omitempty"`
	Meta map[string]string `json:"meta,omitempty"`
}

// Plain replaces or removes the characters that a tag may have although they are not printable.
func Plain(text string) string { return withoutEmojiParts(plainSpaces(text)) }

// HasEmojiParts reports whether a text has a joiner, or an emoji that is newer than Go's tables.
func HasEmojiParts(text string) bool { return withoutEmojiParts(text) != text }

// withoutEmojiParts removes joiners, which emoji and scripts such as Persian need. It replaces emoji
// that are newer than Go's tables.
func withoutEmojiParts(text string) string {
	const (
		nonJoiner, joiner, wordJoiner = '\u200c', '\u200d', '\u2060'
		firstEmoji, lastEmoji         = '\U0001F300', '\U0001FAFF'
	)
	return strings.Map(func(r rune) rune {
		switch {
		case r == nonJoiner, r == joiner, r == wordJoiner:
			return -1
		case r >= firstEmoji && r <= lastEmoji && !unicode.IsPrint(r):
			return '?'
		}
		return r
	}, text)
}
