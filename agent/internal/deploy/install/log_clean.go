package install

import (
	"regexp"
	"strings"
	"sync"
)

// This file makes the output of programs fit for a terminal, and for a file of limited size.

// terminalControls matches what a terminal would obey. No sequence extends beyond its line, so an
// unfinished one hides no other line.
var terminalControls = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(strings.Join([]string{
		`(\x1b\[|\x{9b})[0-?]*[ -/]*[@-~]?`, // colors and moves of the cursor
		`\x1b[\]PX^_][^\a\x1b\x{9c}\r\n]*`,  // titles, links and other strings
		`\x1b[ -/]*[0-~]`,                   // all other sequences, including the end of a string
		`[^\P{Cc}\t\r\n]`,                   // control characters

		`[\x{61c}\x{200e}\x{200f}\x{2028}-\x{202e}\x{2066}-\x{2069}]`, // text direction, and separators
	}, "|"))
})

// cleanLines returns the lines of an output that are not empty, as valid UTF-8 without controls.
func cleanLines(output string) []string {
	output = terminalControls().ReplaceAllString(strings.ToValidUTF8(output, "?"), "")
	return strings.FieldsFunc(output, func(r rune) bool { return r == '\n' || r == '\r' })
}

// fitLog limits a log to a number of bytes. It first shortens long lines, so that a dump does not
// displace the message before it. Then it drops the oldest lines.
func fitLog(log string, room int) string {
	if len(log) <= room {
		return log
	}

	var b strings.Builder
	for line := range strings.Lines(log) {
		b.WriteString(cutMiddle(line))
	}

	log = b.String()
	for len(log) > max(room, 0) {
		_, log, _ = strings.Cut(log, "\n")
	}
	return log
}
