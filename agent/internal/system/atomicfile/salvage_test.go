package atomicfile_test

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/gossip/gossip/agent/internal/system/atomicfile"
)

func TestSalvage(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		text string
		open json.Delim
		want []string
		ok   bool
	}{
		{"", '[', nil, true},
		{"\x00\x00\x00", '{', nil, true},
		{"[", '[', nil, true},
		{`["a", "b", "c`, '[', []string{"a", "b"}, true},
		{`["a", "b"` + "\x00\x00", '[', []string{"a", "b"}, true},
		{"{\n  \"a\": \"1\",\n  \"b\": ", '{', []string{"a", "1", "b"}, true},
		{`{"a": "1", "b" "2"}`, '{', nil, false},
		{`["a" "b"`, '[', nil, false},
		{`["a", 1`, '[', nil, false},
		{`{"a": "1"`, '[', nil, false},
		{`x`, '[', nil, false},
		{`["a"]`, '[', nil, false},
	} {
		if got, ok := atomicfile.Salvage([]byte(tt.text), tt.open); ok != tt.ok || !slices.Equal(got, tt.want) {
			t.Errorf("Salvage(%q) = %q, %v, want %q, %v", tt.text, got, ok, tt.want, tt.ok)
		}
	}
}
