package external

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// FuzzRecords: accepted records make a node without control characters in the texts that reach DNS and
// configuration files.
func FuzzRecords(f *testing.F) {
	f.Add("db-1",
		[]byte(`{"id": "0a1b2c3d-0000-1111-2222-333344445555", "address": "db.example.com", "tagged_addresses": {"wan": "::1"}, "meta": {"a": "b"}}`),
		[]byte(`{"name": "db", "address": "10.0.0.1", "port": 5432, "tags": ["v2"], "meta": {"a": "b"}, "weights": {"passing": 1, "warning": 1}}`),
		[]byte(`{"name": "up", "status": "critical", "output": "down", "service_id": "db-1", "definition": {"TCP": "db:5432", "Interval": "10s"}}`))
	f.Fuzz(func(t *testing.T, id string, node, instance, check []byte) {
		records := Records{}
		for kind, value := range map[string][]byte{kindNode: node, kindService: instance, kindCheck: check} {
			e := &kv.Entry{Key: key("host", kind, id), Value: value}
			err := records.Apply(e)
			if _, has := records[e.Key]; has != (err == nil) {
				t.Fatalf("%s: has the record: %t, with the error %v", e.Key, has, err)
			}
		}
		m := records.Member("host")
		if m == nil {
			return
		}
		texts := []string{m.External.ID, m.External.Address}
		for key, value := range m.Tags {
			texts = append(texts, key, value)
		}
		for _, i := range m.Registered {
			texts = append(append(texts, i.ID, i.Name, i.Address, string(i.Status)), i.Tags...)
			for key, value := range i.Meta {
				texts = append(texts, key, value)
			}
		}
		if text := strings.Join(texts, " "); strings.ContainsFunc(text, unicode.IsControl) {
			t.Fatalf("a control character in %q", text)
		}
	})
}

// FuzzParseDefinition: a definition is the same after it was saved.
func FuzzParseDefinition(f *testing.F) {
	f.Add([]byte(`{"http": "http://db/health", "header": {"a": ["b"]}, "tls_skip_verify": true, "interval": "10s", "timeout": 1000}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var object map[string]any
		if json.Unmarshal(text, &object) != nil {
			return
		}
		d, err := ParseDefinition(object)
		if err != nil || d == nil {
			return
		}
		var saved Definition
		if err := json.Unmarshal([]byte(d.text()), &saved); err != nil || saved.text() != d.text() {
			t.Fatalf("%s became %s, %v", d.text(), saved.text(), err)
		}
	})
}
