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

// maxTokens limits the words, signs and line ends of one file, apart from those in strings and
// comments. The HCL library needs several hundred bytes for each.
const maxTokens = 500_000

var heredocPattern = regexp.MustCompile(`^<<-?([\pL_][\pL\pN_-]*)\n`)

// checkNesting refuses a file that would exhaust stack or memory in the HCL library, whose parsers
// have no limit. Its lexer cannot do this, because it needs 100 bytes for each bracket. Other
// mistakes are left to the parser.
func checkNesting(t text) error {
	src := t.src
	json := isJSON(t.path)
	open := []level{{}}
	depth := 0
	tokens := 0
	push := func(l level) {
		open = append(open, l)
		depth = depth + 1
	}
	pop := func() {
		if n := len(open) - 1; n > 0 {
			open, depth = open[:n], depth-1-open[n].operators
		}
	}
	operator := func() {
		open[len(open)-1].operators = open[len(open)-1].operators + 1
		depth = depth + 1
	}
	for i := 0; i < len(src); i++ {
		top := &open[len(open)-1]
		c := src[i]
		rest := src[i:]
		at := func(s string) bool { return len(rest) >= len(s) && string(rest[:len(s)]) == s }
		skipTo := func(end string) {
			before, _, _ := bytes.Cut(rest[1:], []byte(end))
			i += len(before) + len(end)
		}
		if c == '\n' || !top.text && c != ' ' && c != '\t' && (i == 0 || !inWord(c) || !inWord(src[i-1])) {
			tokens++
		}
		if tokens > maxTokens {
			return t.errorAt(i, "there are more than %d words and signs; split the file", maxTokens)
		}
		switch {
		case top.text && !json && (at("$${") || at("%%{")):
			i += 2
		case top.text && !json && (at("${") || at("%{")):
			i++
			if c == '%' {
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
			depth = depth - top.operators
			top.operators = 0
		case c == '-' && i > 0 && src[i-1]|0x20 >= 'a' && src[i-1]|0x20 <= 'z': // in a name
		case strings.IndexByte("!-+*/%?<>&|", c) >= 0:
			operator()
		}
		if depth > textfile.MaxDepth {
			return t.errorAt(i, "blocks, lists and expressions are nested more than %d deep", textfile.MaxDepth)
		}
	}
	return nil
}

func inWord(c byte) bool {
	return c == '_' || c >= '0' && c <= '9' || c|0x20 >= 'a' && c|0x20 <= 'z'
}

func (t text) errorAt(offset int, format string, limit int) error {
	return fmt.Errorf("%s:%d: %s", t.path, 1+bytes.Count(t.src[:offset], []byte("\n")), fmt.Sprintf(format, limit))
}

// checkEncoding refuses JSON that is not UTF-8. The parser would replace such bytes silently.
func checkEncoding(t text) error {
	n := 0
	for line := range bytes.Lines(t.src) {
		n++
		if isJSON(t.path) && !utf8.Valid(line) {
			return fmt.Errorf("%s:%d: a character is not in UTF-8; save the file as UTF-8", t.path, n)
		}
	}
	return nil
}
