package definition

import (
	"maps"
	"slices"
	"strings"
	"unicode"
)

// Texts are the tags and the meta of a service.
//
// They may have characters for which 0.10.0 ignores the whole instance. So an entry or a file has a
// plain form in its usual fields, and the user's own texts in the field "exact", if these differ.
type Texts struct {
	Tags []string          `json:"tags,omitempty"`
	Meta map[string]string `json:"meta,omitempty"`
}

// Split returns the plain form of the texts. exact is nil if that equals them.
func (t Texts) Split() (plain Texts, exact *Texts) {
	plain = t
	if slices.ContainsFunc(t.Tags, func(tag string) bool { return Plain(tag) != tag }) {
		exact = new(t)
		plain.Tags = make([]string, len(t.Tags))
		for n, tag := range t.Tags {
			plain.Tags[n] = Plain(tag)
		}
	}

	cloned := false
	for key, value := range t.Meta {
		simple := withoutEmojiParts(value) // meta has always had each kind of space
		if simple == value {
			continue
		}
		if !cloned {
			plain.Meta = maps.Clone(t.Meta)
			cloned = true
		}
		exact = new(t)
		plain.Meta[key] = simple
	}
	return plain, exact
}

// Plain replaces or removes the characters that a tag may have although they are not printable.
func Plain(text string) string { return withoutEmojiParts(plainSpaces(text)) }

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
