package phrase

import (
	"strings"
	"testing"
)

func TestPhrases(t *testing.T) {
	names := strings.Fields("a b c d e f g")
	for _, c := range [][2]string{
		{Some(names), "a, b, c, d, e and 2 more"},
		{Some(names[:5]), "a, b, c, d, e"},
		{Quoted(names[5:]), `"f", "g"`},
		{Argument("release/web", "KEY"), "release/web"},
		{Argument(`a "$b"`, "KEY"), `"a \"\$b\""`},
		{Argument("-force", "KEY"), "KEY"},
		{Argument("a!b", "KEY"), "KEY"},
		{Argument("a\x1b", "KEY"), "KEY"},
	} {
		if c[0] != c[1] {
			t.Errorf("got %s, want %s", c[0], c[1])
		}
	}
}

func TestRelease(t *testing.T) {
	digest := "sha256:" + strings.Repeat("0123456789abcdef", 4)
	for release, want := range map[string]string{
		"v2": "v2", "v2@" + digest: "v2@sha256:0123456789ab", strings.Repeat("a", 200): strings.Repeat("a", 61) + "...",
	} {
		if got := Release(release); got != want {
			t.Errorf("%q: got %q, want %q", release, got, want)
		}
	}
}

func TestCut(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{"": "", "abcdef": "abcdef", "abcdefg": "abc...", "abéefg": "ab..."} {
		if got := Cut(text, 6); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
