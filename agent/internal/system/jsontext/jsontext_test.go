package jsontext

import (
	"strings"
	"testing"
	"time"
)

func TestErrors(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                               "line 1: unexpected end of JSON input",
		"{\n\"name\":\n\n":               "line 2: unexpected end of JSON input",
		"[]":                             "line 1: expected an object, got a list",
		"{\n\"name\": 7\n}":              "line 2: name: expected a string, got a number",
		"{\n\"port\": 70000}":            "line 2: port: expected a whole number from 0 to 65535, got a number",
		"{\n\"since\": \"today\"}":       `line 2: expected a time such as "2026-01-31T12:00:00Z"`,
		"{\"name\": \"a\",\n}":           "line 1: JSON allows no comma before }",
		"{\n// a\n}":                     "line 2: JSON has no comments",
		"{“name”: 1}":                    `line 1: JSON requires straight double quotes (")`,
		"{\u00a0}":                       "line 1: there is an invisible character (U+00A0); delete it",
		`{"name": "C:\data"}`:            `line 1: invalid escape sequence in a string; write a backslash as \\`,
		`{"name": secret}`:               "line 1: expected a JSON value, such as a string in quotes",
		`{"port": 1.x}`:                  "line 1: invalid character in numeric literal",
		"{\"name\": \"a\"\n\"port\": 1}": "line 2: expected a comma or a closing bracket",
		"{}\n{}":                         "line 2: there is more text after the end of the JSON value",
		"{\n\"name\": \"\xe9\"}":         "line 2: a character is not in UTF-8; save the file as UTF-8",
		"\n" + strings.Repeat("[", 101):  "line 2: lists and objects are nested more than 100 deep",

		`{"name": "\"` + strings.Repeat("[", 101) + `"}`: "",
	} {
		var v struct {
			Name  string    `json:"name"`
			Port  uint16    `json:"port"`
			Since time.Time `json:"since"`
		}
		got := ""
		if err := Unmarshal([]byte(text), &v); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("%.40q:\n got %s\nwant %s", text, got, want)
		}
	}
}
