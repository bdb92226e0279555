package catalog

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode"
)

// FuzzParseInstance: an accepted record has no control characters in the texts that reach DNS and
// configuration files, and is accepted again as this agent would write it.
func FuzzParseInstance(f *testing.F) {
	f.Add("web", []byte(`{"name": "web", "port": 80, "status": "passing", "tags": ["v2"], "meta": {"a": "b"}}`))
	f.Add("db-1", []byte(`{"name": "db", "address": "db.example.com", "resolved": ["::1"], "status": "x", "output": "\u001b[2J"}`))
	f.Add("", []byte(`{"format": 2}`))
	f.Fuzz(func(t *testing.T, id string, value []byte) {
		i, err := parseInstance(id, value)
		if err != nil {
			return
		}
		texts := append(append([]string{i.ID, i.Name, i.Address, string(i.Status)}, i.Tags...), i.Resolved...)
		for key, value := range i.Meta {
			texts = append(texts, key, value)
		}
		if text := strings.Join(texts, " "); strings.ContainsFunc(text, unicode.IsControl) {
			t.Fatalf("a control character in %q", text)
		}
		encoded, err := json.Marshal(i)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := parseInstance(id, encoded); err != nil || again.Name != i.Name || again.Port != i.Port || again.Status != i.Status {
			t.Fatalf("got %+v, %v, want %+v", again, err, i)
		}
	})
}

func FuzzServiceKey(f *testing.F) {
	f.Add("web/1%", "a/b")
	f.Fuzz(func(t *testing.T, node, id string) {
		if gotNode, gotID, ok := serviceOwner(serviceKey(node, id)); !ok || gotNode != node || gotID != id {
			t.Fatalf("got %q, %q, %t", gotNode, gotID, ok)
		}
	})
}
