package tsig

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// Parse reads keys in the format of BIND, which dig, nsupdate and Knot's tools also use:
//
//	key "name" {
//		algorithm hmac-sha256;
//		secret "base64";
//	};
//
// A file may have several keys, and comments in the style of C, C++ and the shell. Errors name the
// line and never contain a secret.
func Parse(text string) ([]*Key, error) {
	p := parser{text: text, line: 1}
	var keys []*Key
	for p.err == nil {
		switch p.next() {
		case "":
			return keys, p.err
		case ";":
			// An empty statement is allowed.
		case "key":
			keys = append(keys, p.key())
		default:
			p.fail(`only key "NAME" { ... }; may stand here`)
		}
	}
	return nil, p.err
}

// parser reads words until the first error.
type parser struct {
	text string
	line int
	err  error
}

func (p *parser) fail(format string, args ...any) {
	if p.err == nil {
		p.err = fmt.Errorf("line %d: %w", p.line, fmt.Errorf(format, args...))
	}
}

// key reads the rest of a statement after the word "key": the name, and the block with the algorithm
// and the secret. The result is valid only if p.err is nil.
func (p *parser) key() *Key {
	name := p.value("a name")
	p.expect("{")

	fields := map[string]string{}
	for p.err == nil {
		word := p.next()
		switch word {
		case "algorithm", "secret":
			if fields[word] != "" {
				p.fail("key %q has its %s twice", name, word)
			}
			fields[word] = p.value("the " + word)
			p.expect(";")
		case "}":
			if len(fields) < 2 {
				p.fail("key %q must have an algorithm and a secret", name)
			}
			p.expect(";")
			k, err := NewKey(name, fields["algorithm"], fields["secret"])
			if err != nil {
				p.fail("%w", err)
			}
			return k
		case "":
			p.failAtEnd()
		default: // not shown, as it may be the secret
			p.fail("key %q may only have algorithm and secret", name)
		}
	}
	return nil
}

// failAtEnd reports an unexpected end of the file.
func (p *parser) failAtEnd() {
	if p.err == nil {
		p.err = errors.New("the file ends in the middle of a key")
	}
}

// value reads a word or a string. what describes it in the error if it is missing.
func (p *parser) value(what string) string {
	word := p.next()
	switch {
	case word == "":
		p.failAtEnd()
	case len(word) == 1 && strings.Contains("{};", word):
		p.fail("%s is missing", what)
	}
	return word
}

func (p *parser) expect(want string) {
	switch p.next() {
	case want:
		// This is the expected word.
	case "":
		p.failAtEnd()
	default:
		p.fail("%q is missing", want)
	}
}

// token matches spaces and comments, and then a word, a string or one of {};.
var token = regexp.MustCompile(`^(?s)(?:\s+|#[^\n]*|//[^\n]*|/\*.*?\*/)*("[^"\n]+"|[{};]|[^\s{};"#]+)?`)

// next returns the next word, or "" at the end and after an error.
func (p *parser) next() string {
	match := token.FindStringSubmatch(p.text)
	p.text = p.text[len(match[0]):]
	p.line += strings.Count(match[0], "\n")

	switch word := match[1]; {
	case word == "" && p.text != "":
		p.fail("unterminated string, or an empty one")
		return ""
	case strings.HasPrefix(word, "/*"):
		p.fail("unterminated comment")
		return ""
	default:
		return strings.Trim(word, `"`)
	}
}
