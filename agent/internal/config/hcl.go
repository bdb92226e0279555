package config

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/hashicorp/hcl/hcl/scanner"
	"github.com/hashicorp/hcl/hcl/strconv"
	"github.com/hashicorp/hcl/hcl/token"

	"github.com/gossip/gossip/agent/x/textfile"
)

// parseHCL reads an HCL 1 file, and returns the same entries as for JSON. "key { ... }" means "key
// = { ... }". Repeated blocks in an object become a list. Comments start with # or //, or are
// between /* and */. Numbers are written as in JSON.
//
// There are no expressions. "${HOME}" in a string stays unchanged, for a shell to evaluate. Between
// its braces, a backslash is an ordinary character.
//
// HCL 2 is not used, because settings need no expressions, and its library makes the program 1.7
// MiB larger and adds 1 MiB to the memory of every agent. This function uses the scanner of the HCL
// 1 library but not its parser. That parser accepts a file that ends after "=", has no limit for
// nesting, and shows values in errors, which may be secrets.
func parseHCL(src []byte) ([]entry, error) {
	if len(src) > maxValues { // refuse too many values before the work that each of them causes
		if err := countHCL(src); err != nil {
			return nil, err
		}
	}
	return readHCL(src)
}

// countHCL limits the size of a file before it is parsed: it returns an error for more than
// maxValues values. It stops without an error at invalid text or too deep nesting, which the parser
// reports.
func countHCL(src []byte) error {
	scan := scanner.New(src)
	scan.Error = func(token.Pos, string) {}

	values := 0
	depth := 0
	afterString := false
	for {
		tok := scan.Scan()
		if tok.Type == token.EOF || scan.ErrorCount != 0 || depth > textfile.MaxDepth {
			return nil
		}
		if tok.Type == token.COMMENT {
			continue
		}

		// Only the next token shows whether a string is a value: '=' or '{' follows a key.
		if afterString && tok.Type != token.ASSIGN && tok.Type != token.LBRACE {
			values++
		}
		afterString = tok.Type == token.STRING

		switch tok.Type {
		case token.LBRACE, token.LBRACK:
			values++
			depth++
		case token.RBRACE, token.RBRACK:
			depth--
		case token.BOOL, token.NUMBER, token.FLOAT, token.HEREDOC:
			values++
		default: // keys and punctuation are no values, and strings are counted above
		}

		if values > maxValues {
			return &entryError{tok.Pos.Line, fmt.Errorf("there are more than %d values", maxValues)}
		}
	}
}

// readHCL parses the top-level items of a file, up to the first error.
func readHCL(src []byte) (entries []entry, err error) {
	p := &hclParser{scan: scanner.New(src)}
	p.scan.Error = func(pos token.Pos, msg string) {
		if p.scanErr == nil {
			p.scanErr = &entryError{pos.Line, errors.New(msg)}
		}
	}

	p.next()
	for p.tok.Type != token.EOF && err == nil {
		var e entry
		p.path = ""
		p.lines = map[string]int{}
		if e, _, err = p.item(0, nil); err == nil {
			e.lines = p.lines
			entries = append(entries, e)
		}
	}

	if p.scanErr != nil { // the cause of any error of the parser
		return nil, p.scanErr
	}
	return entries, err
}

// hclParser is a recursive descent parser. Each method starts at tok, and sets tok to the first
// token after its result.
type hclParser struct {
	scan    *scanner.Scanner
	tok     token.Token
	scanErr error // first error of the scanner

	path  string         // of the current item in the entry
	lines map[string]int // by path; see entry.lineOf
}

func (p *hclParser) next() {
	p.tok = p.scan.Scan()
	for p.tok.Type == token.COMMENT && p.scanErr == nil {
		p.tok = p.scan.Scan()
	}
	if p.scanErr != nil { // makes all methods return
		p.tok.Type = token.EOF
	}
}

func (p *hclParser) errorf(format string, args ...any) error {
	return &entryError{p.tok.Pos.Line, fmt.Errorf(format, args...)}
}

// item reads KEY = VALUE or KEY { ... }, and a comma if it follows. block is true for the second
// form. depth is 0 at the top level of the file. blocks has the blocks that the enclosing object has
// had so far, by key.
func (p *hclParser) item(depth int, blocks map[string][]any) (e entry, block bool, err error) {
	e.line = p.tok.Pos.Line
	switch p.tok.Type {
	case token.IDENT:
		e.key = p.tok.Text
	case token.STRING:
		key, err := p.text()
		if err != nil {
			return entry{}, false, err
		}
		e.key = key
	default:
		return entry{}, false, p.errorf("expected a key, got %s", p.describe())
	}
	p.next()

	// Only a site has a name before its block. site "NAME" { ... } is read as site { "NAME" { ... } }.
	if depth == 0 && strings.EqualFold(e.key, siteKey) && p.tok.Type == token.STRING {
		named, _, err := p.item(1, nil)
		e.value = map[string]any{named.key: named.value}
		return e, true, err
	}

	switch p.tok.Type {
	case token.ASSIGN:
		p.next()
	case token.LBRACE:
		block = true
	default:
		return entry{}, false, p.errorf("expected '=' or '{' after the key %q, got %s", e.key, p.describe())
	}

	// Record the line of a nested item under its path, for error messages. Repeated blocks form a
	// list, so the path of the second block "check" ends in "check[1]".
	outer := p.path
	if depth > 0 {
		p.path = keyPath(outer, e.key)
		if n := len(blocks[e.key]); n > 0 {
			p.path = itemPath(p.path, n)
		}
		p.lines[p.path] = e.line
	}
	e.value, err = p.value(depth)
	p.path = outer
	if err != nil {
		return entry{}, false, err
	}

	if p.tok.Type == token.COMMA {
		p.next()
	}
	return e, block, nil
}

// value reads a value. It has the same Go type as from encoding/json.
func (p *hclParser) value(depth int) (v any, err error) {
	if depth == textfile.MaxDepth {
		return nil, p.errorf("lists and objects are nested more than %d deep", textfile.MaxDepth)
	}
	switch p.tok.Type {
	case token.LBRACE:
		return p.object(depth)
	case token.LBRACK:
		return p.list(depth)
	case token.BOOL:
		v = p.tok.Text == "true"
	case token.NUMBER, token.FLOAT:
		var f float64
		if json.Unmarshal([]byte(p.tok.Text), &f) != nil {
			return nil, p.errorf("invalid or too large number: expected a number such as 12 or 0.5")
		}
		v = f
	case token.STRING:
		if v, err = p.text(); err != nil {
			return nil, err
		}
	case token.HEREDOC:
		v = heredoc(p.tok.Text)
	default:
		return nil, p.errorf("expected a value, got %s", p.describe())
	}
	p.next()
	return v, nil
}

// object reads { ITEM ... }. Repeated blocks with one key become a list. Any other repeated key is
// an error.
func (p *hclParser) object(depth int) (map[string]any, error) {
	object := map[string]any{}
	blocks := map[string][]any{}

	p.next() // the opening brace
	for p.tok.Type != token.RBRACE {
		e, block, err := p.item(depth+1, blocks)
		if err != nil {
			return nil, err
		}

		if block {
			blocks[e.key] = append(blocks[e.key], e.value)
		}
		_, repeated := object[e.key]
		switch {
		case !repeated:
			object[e.key] = e.value
		case block && len(blocks[e.key]) > 1: // the earlier values of the key were blocks, too
			object[e.key] = blocks[e.key]
		default:
			return nil, &entryError{e.line, fmt.Errorf("%q is given twice", e.key)}
		}
	}
	p.next()
	return object, nil
}

// list reads [VALUE, ...]. A comma may follow the last value.
func (p *hclParser) list(depth int) ([]any, error) {
	items := []any{}
	outer := p.path

	p.next() // the opening bracket
	for p.tok.Type != token.RBRACK {
		// Record the line of each item under its path, for error messages. The first item needs no
		// record, because it shares the path of the list.
		if len(items) > 0 {
			p.path = itemPath(outer, len(items))
			p.lines[p.path] = p.tok.Pos.Line
		}
		item, err := p.value(depth + 1)
		p.path = outer
		if err != nil {
			return nil, err
		}
		items = append(items, item)

		switch p.tok.Type {
		case token.COMMA:
			p.next()
		case token.RBRACK: // ends the loop
		default:
			return nil, p.errorf("expected ',' or ']' in a list, got %s", p.describe())
		}
	}
	p.next()
	return items, nil
}

// text returns the value of the string token.
func (p *hclParser) text() (string, error) {
	s, err := strconv.Unquote(p.tok.Text)
	if err != nil {
		return "", p.errorf("invalid escape sequence in a string")
	}
	return s, nil
}

// heredoc returns the text between the markers "<<EOF" and "EOF". After "<<-EOF", the indentation
// of the last marker is removed from all lines.
func heredoc(source string) string {
	first, body, _ := strings.Cut(source, "\n")
	body = strings.TrimRight(body, "\r\n")
	end := strings.LastIndexByte(body, '\n') + 1
	text := body[:end]
	last := body[end:]
	indent := last[:len(last)-len(strings.TrimLeft(last, " \t"))]

	if !strings.HasPrefix(first, "<<-") || indent == "" {
		return text
	}
	lines := strings.SplitAfter(text, "\n")
	for i, line := range lines {
		lines[i] = strings.TrimPrefix(line, indent)
	}
	return strings.Join(lines, "")
}

// describe returns the kind of the token for error messages. It does not contain the value, which
// may be a secret.
func (p *hclParser) describe() string {
	switch t := p.tok.Type; t {
	case token.EOF:
		return "the end of the file"
	case token.IDENT:
		return "a word without quotes"
	case token.STRING:
		return "a string"
	case token.HEREDOC:
		return "a heredoc"
	case token.NUMBER, token.FLOAT:
		return "a number"
	case token.BOOL:
		return "true or false"
	default:
		return "'" + p.tok.Text + "'"
	}
}
