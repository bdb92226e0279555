package config

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/gossip/gossip/agent/x/textfile"
)

// maxFileSize limits one file, because the HCL library needs several hundred bytes for each token.
const maxFileSize = 1 << 20

// checkBeforeParsing refuses a file that the HCL library must not get.
func checkBeforeParsing(t text) error {
	if len(t.src) > maxFileSize {
		return fmt.Errorf("%s: it is larger than the limit of %d MiB; split the file", t.path, maxFileSize>>20)
	}
	if isJSON(t.path) {
		return cmp.Or(checkJSONNesting(t), checkEncoding(t))
	}
	return checkNesting(t)
}

// checkNesting refuses a file that would exhaust the stack in the HCL library, whose parsers have
// no limit. Each open bracket or string counts as a level, and so does each operator of an unfinished
// value. Other mistakes are left to the parser.
func checkNesting(t text) error {
	tokens, _ := hclsyntax.LexConfig(t.src, t.path, hcl.InitialPos)

	depth := 0
	inside := []int{0} // for the file and each open level, the depth at which its values begin
	for _, token := range tokens {
		switch token.Type {
		case hclsyntax.TokenTemplateControl: // a directive, such as %{if}, also encloses the text after it
			depth += 2
			inside = append(inside, depth)
		case hclsyntax.TokenOBrace, hclsyntax.TokenOBrack, hclsyntax.TokenOParen,
			hclsyntax.TokenOQuote, hclsyntax.TokenOHeredoc, hclsyntax.TokenTemplateInterp:
			depth++
			inside = append(inside, depth)
		case hclsyntax.TokenCBrace, hclsyntax.TokenCBrack, hclsyntax.TokenCParen,
			hclsyntax.TokenCQuote, hclsyntax.TokenCHeredoc, hclsyntax.TokenTemplateSeqEnd:
			if last := len(inside) - 1; last > 0 {
				depth = inside[last] - 1
				inside = inside[:last]
			}
			if token.Type == hclsyntax.TokenCBrack { // a[x][y] nests like a chain of operators
				depth++
			}
		case hclsyntax.TokenComma, hclsyntax.TokenEqual: // a new value begins
			depth = inside[len(inside)-1]
		case hclsyntax.TokenBang, hclsyntax.TokenMinus, hclsyntax.TokenPlus, hclsyntax.TokenStar,
			hclsyntax.TokenSlash, hclsyntax.TokenPercent, hclsyntax.TokenQuestion, hclsyntax.TokenAnd,
			hclsyntax.TokenOr, hclsyntax.TokenEqualOp, hclsyntax.TokenNotEqual, hclsyntax.TokenLessThan,
			hclsyntax.TokenLessThanEq, hclsyntax.TokenGreaterThan, hclsyntax.TokenGreaterThanEq:
			depth++
		default:
		}

		if depth > textfile.MaxDepth {
			return fmt.Errorf("%s:%d: blocks, lists and expressions are nested more than %d deep",
				t.path, token.Range.Start.Line, textfile.MaxDepth)
		}
	}
	return nil
}

// maxJSONDepth is the nesting that package json accepts.
const maxJSONDepth = 10_000

// checkJSONNesting is checkNesting for JSON. The parser of the HCL library continues after a mistake,
// so a file with enough brackets must be valid. For others, that parser has the better messages.
func checkJSONNesting(t text) error {
	if bytes.Count(t.src, []byte("["))+bytes.Count(t.src, []byte("{")) <= maxJSONDepth {
		return nil
	}
	if err, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(t.src, new(json.RawMessage))); ok {
		return fmt.Errorf("%s:%d: %w", t.path, 1+bytes.Count(t.src[:err.Offset-1], []byte("\n")), err)
	}
	return nil
}

// checkEncoding refuses JSON that is not UTF-8. The parser would replace such bytes silently.
func checkEncoding(t text) error {
	n := 0
	for line := range bytes.Lines(t.src) {
		n++
		if !utf8.Valid(line) {
			return fmt.Errorf("%s:%d: a character is not in UTF-8; save the file as UTF-8", t.path, n)
		}
	}
	return nil
}
