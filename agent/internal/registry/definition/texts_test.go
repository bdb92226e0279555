package definition

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

// External services and services.json have this form, which 0.10.0 must be able to use.
func TestJSONHasPlainAndExactTexts(t *testing.T) {
	t.Parallel()
	for tag, plain := range map[string]string{"v2": "v2", "a\u00a0b": "a b", "a\u200db": "ab"} {
		text, err := json.Marshal(Service{Name: "web", Tags: []string{tag}})
		if err != nil {
			t.Fatal(err)
		}

		var whole Service
		if err := json.Unmarshal(text, &whole); err != nil || !slices.Equal(whole.Tags, []string{tag}) {
			t.Errorf("%s: got the tags %q, %v", text, whole.Tags, err)
		}
		var usual struct{ Tags []string }
		if err := json.Unmarshal(text, &usual); err != nil || !slices.Equal(usual.Tags, []string{plain}) {
			t.Errorf("%s: the usual field has %q, %v", text, usual.Tags, err)
		}
		if strings.Contains(string(text), `"exact"`) != (tag != plain) {
			t.Errorf("%q: got %s", tag, text)
		}
	}
}
