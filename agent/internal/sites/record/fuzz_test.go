package record

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"unicode"
)

// FuzzRecords: an accepted record has no control characters in the texts that reach terminals, and is
// accepted again as a gateway would write it.
func FuzzRecords(f *testing.F) {
	f.Add(NodeKey("east", "web/1"), []byte(`{"addr": "10.0.0.1", "status": "alive", "tags": {"role": "web"}, "down": ["web"], "checks": {"a": 1}}`))
	f.Add(LinkKey("east", "gw"), []byte(`{"since": 1, "catch_up": {"after": 2, "count": 3}, "source": "a\u001b", "problems": ["b"], "faults": ["b"]}`))
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		k, ok := ParseKey(key)
		if !ok {
			return
		}
		written := NodeKey(k.Site, k.Node) + k.ID
		if k.Gateway != "" {
			written = LinkKey(k.Site, k.Gateway)
		}
		if again, ok := ParseKey(written); !ok || again != k {
			t.Fatalf("%+v became %+v, %t", k, again, ok)
		}
		var texts []string
		if n, err := ParseNode(k.Node, value); err == nil {
			if again, err := ParseNode(k.Node, Encode(n)); err != nil || !bytes.Equal(Encode(again), Encode(n)) {
				t.Fatalf("%+v became %+v, %v", n, again, err)
			}
			m, _ := n.Member(k.Node)
			texts = append(texts, m.Name)
		}
		if l, err := ParseLink(value); err == nil {
			if again, err := ParseLink(Encode(l)); err != nil || !bytes.Equal(Encode(again), Encode(l)) {
				t.Fatalf("%+v became %+v, %v", l, again, err)
			}
			texts = slices.Concat(texts, l.Problems, l.Faults, []string{l.Source})
		}
		if text := strings.Join(texts, " "); strings.ContainsFunc(text, unicode.IsControl) {
			t.Fatalf("a control character in %q", text)
		}
	})
}
