// Package jsontext decodes JSON that users have written. Errors have the line and the cause. They
// contain no value, which may be a secret, and no Go type.
package jsontext

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/gossip/gossip/agent/x/textfile"
)

// Error is a mistake in a text.
type Error struct {
	Line  int
	Cause string
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Cause) }

func errorAt(text []byte, offset int, cause string) *Error {
	before := text[:min(max(offset, 0), len(text))]
	return &Error{Line: 1 + bytes.Count(before, []byte("\n")), Cause: cause}
}

// Unmarshal decodes a text from package textfile into v, after [CheckDepth] and [CheckEncoding].
// Errors of syntax, of types and of times become an *Error with the line.
func Unmarshal(text []byte, v any) error {
	if err := cmp.Or(CheckDepth(text), CheckEncoding(text)); err != nil {
		return err
	}

	err := json.Unmarshal(text, v)
	if syntaxErr, ok := errors.AsType[*json.SyntaxError](err); ok {
		return explain(text, syntaxErr)
	}
	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		got, _, _ := strings.Cut(typeErr.Value, " ") // "number 1.5"
		cause := fmt.Sprintf("expected %s, got %s", expected(typeErr.Type), found[got])

		// Name the field if v is a struct. The library also puts the keys of maps and the indexes of lists
		// into the path. Drop the indexes, because the line number already shows the place.
		path := slices.DeleteFunc(strings.Split(typeErr.Field, "."), func(part string) bool {
			return strings.Trim(part, "0123456789") == ""
		})
		if len(path) > 0 && reflect.TypeOf(v).Elem().Kind() == reflect.Struct {
			cause = strings.Join(path, ".") + ": " + cause
		}
		return errorAt(text, int(typeErr.Offset)-1, cause)
	}
	if timeErr, ok := errors.AsType[*time.ParseError](err); ok {
		return errorAt(text, bytes.Index(text, []byte(timeErr.Value)), `expected a time such as "2026-01-31T12:00:00Z"`)
	}
	return err
}

var found = map[string]string{
	"string": "a string",
	"number": "a number",
	"bool":   "true or false",
	"array":  "a list",
	"object": "an object",
	"null":   "null",
}

func expected(t reflect.Type) string {
	switch t.Kind() {
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Slice, reflect.Array:
		return "a list"
	case reflect.Map, reflect.Struct:
		return "an object"
	case reflect.Uint8, reflect.Uint16, reflect.Uint32:
		return fmt.Sprintf("a whole number from 0 to %d", uint64(1)<<t.Bits()-1)
	case reflect.Float64, reflect.Interface:
		return "a smaller number"
	default:
		return "a whole number"
	}
}

// CheckSyntax returns the first syntax error of a text, or nil. A json.Decoder that reads tokens
// reports no reliable offset.
func CheckSyntax(text []byte) *Error {
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage))); ok {
		return explain(text, syntax)
	}
	return nil
}

// explain rewords a syntax error, and names the usual mistakes in edited files. It recognises them
// by the text of Go's error, and by the character at which the error is.
func explain(text []byte, err *json.SyntaxError) *Error {
	const space = " \t\n"
	rest, invalid := strings.CutPrefix(err.Error(), "invalid character ")
	if !invalid && !strings.Contains(rest, "escape") { // no character is wrong, so point at the end
		return errorAt(text, len(bytes.TrimRight(text, space)), err.Error())
	}

	// Find the wrong character.
	at := max(min(int(err.Offset), len(text))-1, 0)
	for at > 0 && !utf8.RuneStart(text[at]) { // the offset counts all bytes of the character
		at--
	}
	before := bytes.TrimRight(text[:at], space)
	r, _ := utf8.DecodeRune(text[at:])

	// The default is Go's text without the quoted character, which may be part of a secret.
	cause := "invalid character" + rest[strings.Index(rest, "' ")+1:]
	switch {
	case strings.Contains(rest, "escape"):
		cause = `invalid escape sequence in a string; write a backslash as \\`
	case strings.Contains(rest, "in string"):
		cause = `a string lacks its closing quote, or contains a tab or line end; write these as \t and \n`
	case r == '/' || r == '#':
		cause = "JSON has no comments"
	case strings.ContainsRune("'‘’“”„", r):
		cause = `JSON requires straight double quotes (")`
	case r == '\u00a0' || r == '\u200b' || r == '\uFEFF':
		cause = fmt.Sprintf("there is an invisible character (%U); delete it", r)
	case (r == '}' || r == ']') && bytes.HasSuffix(before, []byte(",")):
		at = len(before) - 1
		cause = fmt.Sprintf("JSON allows no comma before %c", r)
	case strings.Contains(rest, "numeric literal"):
		cause = "invalid character in numeric literal"
	case strings.Contains(rest, "after top-level value"):
		cause = "there is more text after the end of the JSON value"
	case strings.Contains(rest, "after object key:value pair"), strings.Contains(rest, "after array element"):
		cause = "expected a comma or a closing bracket"
	case strings.Contains(rest, "after object key"):
		cause = "expected colon after object key"
	case strings.Contains(rest, "beginning of object key"):
		cause = "expected a key in quotes"
	case strings.Contains(rest, "beginning of value"), strings.Contains(rest, "in literal"):
		cause = "expected a JSON value, such as a string in quotes"
	}
	return errorAt(text, at, cause)
}

// CheckDepth returns an error if lists and objects are nested more than textfile.MaxDepth deep.
func CheckDepth(text []byte) *Error { return CheckLimits(text, len(text)) }

// CheckLimits returns an error if a text is nested more than textfile.MaxDepth deep, or has more
// than maxValues values. It does not parse: each comma or opening bracket outside a string counts
// as a value.
func CheckLimits(text []byte, maxValues int) *Error {
	depth := 0
	values := 0
	quoted := false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			quoted = !quoted
		case quoted:
			if c == '\\' {
				i++ // skip the escaped character
			}
		case c == ']' || c == '}':
			depth--
		case c == ',' || c == '[' || c == '{':
			values++
			if values > maxValues {
				return errorAt(text, i, fmt.Sprintf("there are more than %d values", maxValues))
			}
			if c == ',' {
				continue
			}
			depth++
			if depth > textfile.MaxDepth {
				return errorAt(text, i, fmt.Sprintf("lists and objects are nested more than %d deep", textfile.MaxDepth))
			}
		}
	}
	return nil
}

// CheckEncoding returns an error for bytes that are not UTF-8. Package json replaces them silently.
func CheckEncoding(text []byte) *Error {
	line := 0
	for part := range bytes.Lines(text) {
		line++
		if !utf8.Valid(part) {
			return &Error{line, "a character is not in UTF-8; save the file as UTF-8"}
		}
	}
	return nil
}
