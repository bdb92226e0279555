package backup

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/x/format"
	"github.com/gossip/gossip/agent/x/textfile"
)

func sample() *File {
	hash := func(digit string) string { return strings.Repeat(digit, 64) }
	return &File{
		Time: time.Date(2026, 12, 1, 3, 0, 0, 0, time.UTC), Node: "web-1", Cluster: "prod", Store: "0123456789abcdef",
		Keys: [][]byte{bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 16)}, Seeds: []string{"10.0.0.11:7946"},
		Tokens: []string{"ci revoked " + hash("a"), "ci write " + hash("b")}, FileTokens: []string{"prometheus read " + hash("c")},
		Entries: []api.Entry{
			{Key: "_failover/web", Value: []byte(`{"service":"web","sites":["us"]}`)},
			{Key: "app/binary", Value: []byte{0, 255, '\r', '\n'}, Flags: 1<<64 - 1},
			{Key: "app/empty", Value: []byte{}},
			{Key: "app/release", Value: []byte("v1"), Protected: true},
			{Key: "app/next", Protected: true, Deleted: true},
		},
	}
}

// fixture is a file of version 1. Never change it.
func fixture(t *testing.T) []byte {
	t.Helper()
	text, err := textfile.ReadFile("testdata/version1.json")
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func TestVersion1(t *testing.T) {
	t.Parallel()
	text := fixture(t)
	if got, err := sample().Encode(); err != nil || !bytes.Equal(got, text) {
		t.Errorf("encoded (%v):\n%s", err, got)
	}
	saved := "\uFEFF" + strings.ReplaceAll(string(text), "\n", "\r\n") + "\r\n"
	for _, form := range []string{string(text), strings.TrimSpace(string(text)), saved} {
		read, err := textfile.Read(strings.NewReader(form), textfile.MaxSize)
		if err != nil {
			t.Fatal(err)
		}
		if f, err := Parse(read); err != nil || !reflect.DeepEqual(f, sample()) {
			t.Errorf("parsed %+v, %v", f, err)
		}
	}
	if got, want := sample().Summary(), "5 entries, 2 tokens, 2 gossip keys"; got != want {
		t.Errorf("summary %q, want %q", got, want)
	}
}

func TestEveryCutAndEditIsRefused(t *testing.T) {
	t.Parallel()
	text := bytes.TrimSpace(fixture(t))
	for i := range text {
		edited := bytes.Clone(text)
		edited[i] ^= 1
		for _, bad := range [][]byte{text[:i], edited, append(bytes.Clone(text), text[:i+1]...)} {
			// The last character of base64 can have bits without a meaning.
			if f, err := Parse(bad); err == nil && (len(bad) != len(text) || text[i+1] != '=' || !reflect.DeepEqual(f, sample())) ||
				strings.Contains(fmt.Sprint(err), "AQEB") {
				t.Fatalf("%v for:\n%s", err, bad)
			}
		}
	}
}

// jq and editors change the white space, the order of fields and the escapes.
func TestFormattedAgain(t *testing.T) {
	t.Parallel()
	later := sample()
	later.Entries[1].Key, later.Versions = "a<&>ü", map[string]string{"a<&>ü": "9 7 8 web 1"}
	for _, want := range []*File{sample(), later} {
		text, err := want.Encode()
		if err != nil {
			t.Fatal(err)
		}
		var content any
		decoder := json.NewDecoder(bytes.NewReader(text))
		decoder.UseNumber()
		if err := decoder.Decode(&content); err != nil {
			t.Fatal(err)
		}
		for _, indent := range []string{"", "\t"} {
			var out bytes.Buffer
			encoder := json.NewEncoder(&out)
			encoder.SetEscapeHTML(false)
			encoder.SetIndent("", indent)
			if err := encoder.Encode(content); err != nil {
				t.Fatal(err)
			}
			if got, err := Parse(out.Bytes()); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("got %+v, %v for:\n%s", got, err, &out)
			}
			rounded := strings.Replace(out.String(), "18446744073709551615", "18446744073709550000", 1)
			if _, err := Parse([]byte(rounded)); !strings.Contains(fmt.Sprint(err), "checksum") {
				t.Errorf("with rounded flags: %v", err)
			}
		}
	}
	if _, err := Parse([]byte(`{"format":2,"type":"gossip backup"}`)); !errors.As(err, new(*format.NewerError)) {
		t.Errorf("a later version: %v", err)
	}
}

func TestOtherFiles(t *testing.T) {
	t.Parallel()
	if _, err := Parse([]byte(`{"type": "gossip backup", "format": 2, anything`)); !errors.As(err, new(*format.NewerError)) {
		t.Errorf("a later version: %v", err)
	}
	if _, err := Parse([]byte("[]\n")); !strings.Contains(fmt.Sprint(err), "gossip kv import") {
		t.Errorf("an export: %v", err)
	}
}

func TestFileWithACorrectChecksum(t *testing.T) {
	t.Parallel()
	for fields, valid := range map[string]bool{
		`"of a later version": 1, "entries": []`: true,
		`"node": 1, "entries": []`:               false,
		`"entries": [{"key": 1}]`:                false,
	} {
		text := fmt.Appendf(nil, firstLine+"\n%s,\n", version, fields)
		text = fmt.Appendf(text, lastLine+"\n", checksum(text))
		if f, err := Parse(text); (err == nil) != valid || (f != nil) != valid {
			t.Errorf("%s: got %+v, %v", fields, f, err)
		}
	}
}
