package export

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

var sample = []api.Entry{
	{Key: "app/\"é\" <😀> \uFFFD\\", Flags: 1<<64 - 1, Value: []byte{0, 255, '\n'}},
	{Key: "empty", Value: []byte{}},
	{Key: "release", Value: []byte("v1"), Protected: true},
	{Key: "next", Deleted: true, Protected: true},
}

func written(tb testing.TB, entries []api.Entry) string {
	tb.Helper()
	var out bytes.Buffer
	if err := Write(&out, slices.Values(entries)); err != nil {
		tb.Fatal(err)
	}
	return out.String()
}

func TestWrite(t *testing.T) {
	t.Parallel()
	got := written(t, []api.Entry{{Key: "_freeze"}, {Key: "a"}, {Key: "b", Deleted: true}})
	if want := "[\n  {\n    \"key\": \"a\",\n    \"flags\": 0,\n    \"value\": \"\"\n  }\n]\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := written(t, nil); got != "[]\n" {
		t.Errorf("no entries: got %q", got)
	}
}

func TestSpellings(t *testing.T) {
	t.Parallel()
	text := written(t, sample)
	for name, input := range map[string]string{
		"plain":        text,
		"escaped pair": strings.Replace(text, "😀", `\ud83d\ude00`, 1),
		"kv ls":        strings.ReplaceAll(text, `"key"`, `"previous_version": 7, "rollout": "1a", "key"`),
		"curl":         strings.ReplaceAll(text, `"key"`, `"LockIndex": 1, "Session": "a", "CreateIndex": 5, "ModifyIndex": 9, "Key"`),
		"null":         strings.Replace(text, `""`, "null", 1),
		"capitals":     strings.ReplaceAll(text, `"key"`, `"namespace": "default", "Key"`),
	} {
		if got, err := Parse([]byte(input)); err != nil || !reflect.DeepEqual(got, sample) {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}

const good = "[{\"key\": \"a\", \"value\": \"\"},\n"

var mistakes = []struct{ input, want string }{
	{"", "line 1: the input is empty"},
	{"null", "line 1: the input is not the output"},
	{"[]\n\n[]", "line 3: there is more text"},
	{good, "line 1: the export is incomplete"},
	{good + `{"key": "b", "value": "YQ`, `line 2, key "b": the export is incomplete`},
	{good + `{"key": "b", "value": ""}`, `line 2: the export is incomplete`},
	{good + "]", "line 1: invalid JSON: JSON allows no comma before ]"},
	{good + "{\"key\": \"b\"\n\"value\": \"\"}]", `line 3, key "b": invalid JSON`},
	{good + `7]`, `line 2: want an object`},
	{good + "{\n\"valeu\": \"\",\n\"key\": \"b\"}]", `line 3, key "b": unknown field "valeu"`},
	{good + `{"LockIndex": 0, "Key": "b", "Vaule": "YQ=="}]`, `line 2, key "b": unknown field "Vaule"`},
	{good + `{"key": "b"}]`, `line 2, key "b": the field "value" is missing`},
	{good + `{"value": ""}]`, `line 2: the field "key" is missing`},
	{good + `{"key": "b", "value": "", "Value": ""}]`, `"Value" appears twice`},
	{good + `{"key": "a", "value": ""}]`, `line 2, key "a": the key is already in line 1`},
	{good + `{"key": "_b", "value": ""}]`, `line 2, key "_b": keys that begin with _`},
	{good + `{"key": "b", "value": "", "protected": "yes"}]`, `line 2, key "b": the field "protected" must be true or false`},
	{good + `{"key": "_failover/b", "value": "", "protected": true}]`, `cannot be rolled out or protected`},
	{good + `{"key": "_protect/b", "value": "eA=="}]`, `has no value and no flags`},
	{good + `{"key": "_protect/", "value": ""}]`, `it is empty`},
	{good + `{"key": "", "value": ""}]`, `line 2: invalid key`},
	{good + `{"key": 1, "value": ""}]`, `the key must be a string`},
	{good + `{"key": "b\n", "value": ""}]`, `control character`},
	{good + "{\"key\": \"b\xe9\", \"value\": \"\"}]", `not valid Unicode`},
	{good + `{"key": "b\ud83d", "value": ""}]`, `not valid Unicode`},
	{good + `{"key": "b", "value": "plain text"}]`, `line 2, key "b": the value must be in base64`},
	{good + `{"key": "b", "value": [1]}]`, `a string in base64`},
	{good + `{"key": "b", "value": "", "flags": -1}]`, `the flags must be`},
	{good + `{"key": "b", "value": "", "namespace": "x"}]`, `only the default namespace`},
}

func TestMistakes(t *testing.T) {
	t.Parallel()
	large := fmt.Sprintf(`%s{"key": "b", "value": %q}]`, good, strings.Repeat("AAAA", 512<<10/3+1))
	for _, tt := range append(slices.Clone(mistakes), struct{ input, want string }{large, `key "b": the value is too large`}) {
		if got, err := Parse([]byte(tt.input)); got != nil || err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%.80q: got %v, want %s", tt.input, err, tt.want)
		}
	}
}

// FuzzParse: an input is refused with its line, or its entries survive another export.
func FuzzParse(f *testing.F) {
	f.Add([]byte(written(f, sample)))
	for _, tt := range mistakes {
		f.Add([]byte(tt.input))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		entries, err := Parse(data)
		if err != nil {
			if e, ok := errors.AsType[*Error](err); !ok || e.Line < 1 {
				t.Fatalf("an error without a line: %v", err)
			}
			return
		}
		if again, err := Parse([]byte(written(t, entries))); err != nil || !reflect.DeepEqual(again, entries) {
			t.Fatalf("got %v, %v, want %v", again, err, entries)
		}
	})
}

func TestParseWithin(t *testing.T) {
	t.Parallel()
	text := []byte(written(t, sample))
	var keys, values int64
	for _, e := range sample[:3] { // the last one is only a mark
		keys += int64(kv.Size(e.Key, nil))
		values += int64(len(e.Value))
	}

	for room, fits := range map[Room]bool{
		{Bytes: keys + values}:            true,
		{Bytes: keys + values - 1}:        false,
		{Bytes: keys, OnlyKeys: true}:     true,
		{Bytes: keys - 1, OnlyKeys: true}: false,
	} {
		if got, err := ParseWithin(text, room); (err == nil) != fits || (fits && !reflect.DeepEqual(got, sample)) {
			t.Errorf("%+v: got %v, %v", room, got, err)
		}
	}
}
