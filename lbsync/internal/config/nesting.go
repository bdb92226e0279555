package config

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/gossip/gossip/agent/textfile"
)

// level is an open bracket, string or heredoc.
type level struct {
	text      bool   // a string or heredoc
	marker    string // ends the heredoc
	operators int    // in the current value; the parser nests their operands
}

var heredocPattern = regexp.MustCompile(`^<<-?([\pL_][\pL\pN_-]*)\n`)

// checkNesting refuses a file that would overflow the stack of the HCL library, whose parsers have
// no limit. Its lexer cannot do this, because it needs 100 bytes for each bracket. Other mistakes
// are left to the parser.
func checkNesting(t text) error {
	src, json := t.src, isJSON(t.path)
	open, depth := []level{{}}, 0
	push := func(l level) { open, depth = append(open, l), depth+1 }
	pop := func() {
		if n := len(open) - 1; n > 0 {
			open, depth = open[:n], depth-1-open[n].operators
		}
	}
	operator := func() { open[len(open)-1].operators, depth = open[len(open)-1].operators+1, depth+1 }
	for i := 0; i < len(src); i++ {
		top, c, rest := &open[len(open)-1], src[i], src[i:]
		at := func(s string) bool { return len(rest) >= len(s) && string(rest[:len(s)]) == s }
		skipTo := func(end string) {
			before, _, _ := bytes.Cut(rest[1:], []byte(end))
			i += len(before) + len(end)
		}
		switch {
		case top.text && !json && (at("$${") || at("%%{")):
			i += 2
		case top.text && !json && (at("${") || at("%{")):
			if i++; c == '%' {
				operator()
			}
			push(level{})
		case top.marker != "":
			if c == '\n' {
				if line, _, _ := bytes.Cut(rest[1:], []byte("\n")); string(bytes.TrimSpace(line)) == top.marker {
					pop()
				}
			}
		case top.text && c == '\\':
			i++
		case top.text && (c == '"' || c == '\n'):
			pop()
		case top.text:
		case c == '"':
			push(level{text: true})
		case c == '#' || at("//"):
			skipTo("\n")
		case at("/*"):
			skipTo("*/")
		case at("<<") && heredocPattern.Match(rest):
			push(level{text: true, marker: string(heredocPattern.FindSubmatch(rest)[1])})
		case c == '{' || c == '[' || c == '(':
			push(level{})
		case c == '}' || c == ')':
			pop()
		case c == ']':
			pop()
			operator()
		case at("==") || at("!=") || at("<=") || at(">="):
			i++
			operator()
		case c == ',' || c == '=':
			depth, top.operators = depth-top.operators, 0
		case c == '-' && i > 0 && src[i-1]|0x20 >= 'a' && src[i-1]|0x20 <= 'z': // in a name
		case strings.IndexByte("!-+*/%?<>&|", c) >= 0:
			operator()
		}
		if depth > textfile.MaxDepth {
			line := 1 + bytes.Count(src[:i], []byte("\n"))
			return fmt.Errorf("%s:%d: blocks, lists and expressions are nested more than %d deep", t.path, line, textfile.MaxDepth)
		}
	}
	return nil
}

// checkEncoding refuses JSON that is not UTF-8. The parser would replace such bytes silently.
func checkEncoding(t text) error {
	n := 0
	for line := range bytes.Lines(t.src) {
		if n++; isJSON(t.path) && !utf8.Valid(line) {
			return fmt.Errorf("%s:%d: a character is not in UTF-8; save the file as UTF-8", t.path, n)
		}
	}
	return nil
}
