package definition

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"testing"
)

// External services and services.json have these forms.
func TestJSONKeepsTexts(t *testing.T) {
	t.Parallel()
	tags, meta := []string{"v2", "a\u00a0b"}, map[string]string{"k": "c\u200dd"}
	written, err := json.Marshal(Service{Name: "web", Tags: tags, Meta: meta})
	if err != nil || strings.Contains(string(written), `"exact"`) {
		t.Fatalf("got %s, %v", written, err)
	}

	const twice = `{"name":"web","tags":["v2","a b"],"meta":{"k":"cd"},"exact":{"tags":["v2","a\u00a0b"],"meta":{"k":"c\u200dd"}}}`
	for _, text := range []string{string(written), twice} {
		var got Service
		if err := json.Unmarshal([]byte(text), &got); err != nil || !slices.Equal(got.Tags, tags) || !maps.Equal(got.Meta, meta) {
			t.Errorf("%s: got %q and %q, %v", text, got.Tags, got.Meta, err)
		}
	}
}
