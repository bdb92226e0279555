// Package output lays out text for terminals and pipes: tables, numbers and times. It escapes the
// control characters that members and users can put into names and values.
package output

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/gossip/gossip/agent/internal/system/safetext"
)

// Style is how output looks. The zero value is for programs, and does not change between versions.
type Style struct {
	Terminal bool // a person reads it
}

// Clean prepares a name or tag for one cell of a table, also in a pipe. It escapes control characters,
// which could add lines or columns. The marks for the direction of text stay, because a script may pass
// a key on to another command. Output for terminals also goes through EscapeControls.
func Clean(text string) string {
	if strings.ContainsFunc(text, unicode.IsControl) {
		text = safetext.Escape(text, keepNothing)
	}
	return strings.TrimSpace(text)
}

func keepNothing(string) bool { return false }

// EscapeControls escapes what could control a terminal, or reverse a line. Tabs and line ends stay.
func EscapeControls(text string) string {
	return safetext.Escape(text, func(rest string) bool {
		return rest[0] == '\t' || rest[0] == '\n' || strings.HasPrefix(rest, "\r\n")
	})
}

// Pairs writes tags as k=v,k=v, sorted.
func Pairs(tags map[string]string) string {
	list := make([]string, 0, len(tags))
	for _, key := range slices.Sorted(maps.Keys(tags)) {
		list = append(list, key+"="+tags[key])
	}
	return strings.Join(list, ",")
}

// Indent trims a text, and puts two spaces before each line that is not empty.
func Indent(text string) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	for i, line := range lines {
		if line != "" {
			lines[i] = "  " + line
		}
	}
	return strings.Join(lines, "\n")
}

// Counted returns a number with its noun, such as "1 host" or "2 hosts".
func Counted(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return strconv.Itoa(n) + " " + noun
}

// OneLine joins the lines of an error. It can contain the output of a handler, or other text of users.
func OneLine(err error) string { return EscapeControls(strings.Join(strings.Fields(err.Error()), " ")) }
