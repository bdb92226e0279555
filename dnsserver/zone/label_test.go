package zone_test

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/gossip/gossip/dnsserver/zone"
)

var escape = regexp.MustCompile("_x[0-9a-f]{2}")

// unlabel is the inverse of zone.Label, except for upper case.
func unlabel(label string) string {
	return escape.ReplaceAllStringFunc(label, func(s string) string {
		c, _ := strconv.ParseUint(s[2:], 16, 8)
		return string([]byte{byte(c)})
	})
}

func TestLabel(t *testing.T) {
	t.Parallel()
	tests := []struct {
		in, want string // want "": no label
	}{
		{"web1", "web1"},
		{"Web-1", "web-1"},
		{"my_app_1", "my_app_1"},
		{"db1.example.com", "db1_x2eexample_x2ecom"},
		{"a b", "a_x20b"},
		{"-x-", "_x2dx_x2d"},
		{"_tcp", "_x5ftcp"},
		{"a_x2e", "a_x5fx2e"}, // looks like an escape
		{"a_x2", "a_x2"},
		{"AZ-az-09", "az-az-09"},
		{"a_x00", "a_x5fx00"},
		{"a_y2e", "a_y2e"},
		{"a_xg2", "a_xg2"},
		{"a_x2g", "a_x2g"},
		{"a_X2E", "a_x5fx2e"},
		{"svc:web", "svc_x3aweb"},
		{"é", "_xc3_xa9"},
		{"", ""},
		{strings.Repeat("a", 63), strings.Repeat("a", 63)},
		{strings.Repeat("a", 64), ""},
		{strings.Repeat(".", 15), strings.Repeat("_x2e", 15)},
		{strings.Repeat(".", 16), ""},
	}
	for _, tt := range tests {
		got, ok := zone.Label(tt.in)
		if !ok {
			got = ""
		}
		if ok != (tt.want != "") || got != tt.want {
			t.Errorf("Label(%q) = %q, %v; want %q", tt.in, got, ok, tt.want)
		}
		if ok && unlabel(got) != strings.ToLower(tt.in) {
			t.Errorf("unlabel(%q) = %q, want %q", got, unlabel(got), strings.ToLower(tt.in))
		}
	}
}

// FuzzLabel: escaping is reversible, so only names that differ just in case share a label.
func FuzzLabel(f *testing.F) {
	for _, s := range []string{"web1", "a.b", "_x2e", "__x2e", "a_x", "_", "-", "\x00\xff"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, name string) {
		label, ok := zone.Label(name)
		if !ok {
			return
		}
		if len(label) < 1 || len(label) > 63 || strings.Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-_") != "" {
			t.Errorf("Label(%q) = %q, which is no plain label", name, label)
		}
		var folded strings.Builder
		for _, c := range []byte(name) {
			if 'A' <= c && c <= 'Z' {
				c += 'a' - 'A'
			}
			folded.WriteByte(c)
		}
		if got := unlabel(label); got != folded.String() {
			t.Errorf("unlabel(Label(%q)) = %q", name, got)
		}
	})
}
