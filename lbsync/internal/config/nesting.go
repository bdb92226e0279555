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
	marker    string // the line that ends the heredoc; empty for other levels
	operators int    // number of operators in the current value; the parser nests their operands
}

// maxTokens limits the words, signs and line ends of one file, apart from those in strings and
// comments. The HCL library needs several hundred bytes for each.
const maxTokens = 500_000

var heredocPattern = regexp.MustCompile(`^<<-?([\pL_][\pL\pN_-]*)\n`)

// checkBeforeParsing refuses a file that the HCL library must not get.
func checkBeforeParsing(t text) error {
	if err := checkNesting(t); err != nil {
		return err
	}
	return checkEncoding(t)
}

// nestingScanner estimates how deep the HCL parser would recurse at each place of a file. Each open
// level counts, and so does each operator of an unfinished value.
type nestingScanner struct {
	src   []byte
	json  bool    // strings have no templates
	pos   int     // offset of the current byte
	open  []level // the first is the file itself, and is never closed
	depth int
}

// checkNesting refuses a file that would exhaust stack or memory in the HCL library, whose parsers
// have no limit. It scans the bytes itself, because even the library's lexer needs 100 bytes of
// memory for each bracket. Other mistakes are left to the parser.
func checkNesting(t text) error {
	s := nestingScanner{src: t.src, json: isJSON(t.path), open: []level{{}}}
	tokens := 0
	for ; s.pos < len(s.src); s.pos++ {
		if s.startsToken() {
			tokens++
		}
		if tokens > maxTokens {
			return t.errorAt(s.pos, "there are more than %d words and signs; split the file", maxTokens)
		}

		// Both functions update s.depth when a level of nesting opens or closes.
		if s.top().text {
			s.scanText()
		} else {
			s.scanCode()
		}
		if s.depth > textfile.MaxDepth {
			return t.errorAt(s.pos, "blocks, lists and expressions are nested more than %d deep", textfile.MaxDepth)
		}
	}
	return nil
}

// startsToken reports whether the current byte counts towards maxTokens.
func (s *nestingScanner) startsToken() bool {
	c := s.src[s.pos]
	if c == '\n' {
		return true
	}
	if s.top().text || c == ' ' || c == '\t' {
		return false
	}
	continuesWord := s.pos > 0 && inWord(c) && inWord(s.src[s.pos-1])
	return !continuesWord
}

// scanText handles the current byte inside a string or heredoc. It leaves pos at the last byte that
// it has consumed.
func (s *nestingScanner) scanText() {
	c := s.src[s.pos]
	switch {
	case !s.json && (s.at("$${") || s.at("%%{")): // escaped, so it opens no template
		s.pos += 2
	case !s.json && (s.at("${") || s.at("%{")): // a template: code up to the closing brace
		s.pos++
		if c == '%' {
			s.addOperator() // a directive, such as %{if}, encloses the text after it
		}
		s.push(level{})
	case s.top().marker != "": // only a line with its marker ends a heredoc
		if c == '\n' {
			nextLine, _, _ := bytes.Cut(s.src[s.pos+1:], []byte("\n"))
			if string(bytes.TrimSpace(nextLine)) == s.top().marker {
				s.pop()
			}
		}
	case c == '\\':
		s.pos++ // skip the escaped character
	case c == '"' || c == '\n':
		s.pop()
	}
}

// scanCode handles the current byte outside strings and heredocs. It leaves pos at the last byte
// that it has consumed.
func (s *nestingScanner) scanCode() {
	c := s.src[s.pos]
	rest := s.src[s.pos:]
	switch {
	case c == '"':
		s.push(level{text: true})
	case c == '#' || s.at("//"):
		s.skipTo("\n")
	case s.at("/*"):
		s.skipTo("*/")
	case s.at("<<") && heredocPattern.Match(rest):
		marker := heredocPattern.FindSubmatch(rest)[1]
		s.push(level{text: true, marker: string(marker)})
	case c == '{' || c == '[' || c == '(':
		s.push(level{})
	case c == '}' || c == ')':
		s.pop()
	case c == ']': // may end an index, and a[x][y] nests like a chain of operators
		s.pop()
		s.addOperator()
	case s.at("==") || s.at("!=") || s.at("<=") || s.at(">="):
		s.pos++
		s.addOperator()
	case c == ',' || c == '=': // a new value begins, so the operators of the last one stop counting as depth
		s.depth -= s.top().operators
		s.top().operators = 0
	case c == '-' && s.pos > 0 && isLetter(s.src[s.pos-1]):
		// A hyphen in a name is no operator.
	case strings.IndexByte("!-+*/%?<>&|", c) >= 0:
		s.addOperator()
	}
}

// top returns the innermost open level.
func (s *nestingScanner) top() *level { return &s.open[len(s.open)-1] }

func (s *nestingScanner) push(l level) {
	s.open = append(s.open, l)
	s.depth++
}

// pop closes the innermost level, with its operators. It ignores a surplus closing bracket.
func (s *nestingScanner) pop() {
	if len(s.open) > 1 {
		s.depth -= 1 + s.top().operators
		s.open = s.open[:len(s.open)-1]
	}
}

func (s *nestingScanner) addOperator() {
	s.top().operators++
	s.depth++
}

// at reports whether the source has prefix at the current position.
func (s *nestingScanner) at(prefix string) bool {
	rest := s.src[s.pos:]
	return len(rest) >= len(prefix) && string(rest[:len(prefix)]) == prefix
}

// skipTo moves to the last byte of the next occurrence of end, or past the source if there is none.
func (s *nestingScanner) skipTo(end string) {
	before, _, _ := bytes.Cut(s.src[s.pos+1:], []byte(end))
	s.pos += len(before) + len(end)
}

func inWord(c byte) bool { return c == '_' || isLetter(c) || ('0' <= c && c <= '9') }

func isLetter(c byte) bool { return ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') }

func (t text) errorAt(offset int, format string, limit int) error {
	line := 1 + bytes.Count(t.src[:offset], []byte("\n"))
	return fmt.Errorf("%s:%d: %s", t.path, line, fmt.Sprintf(format, limit))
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
