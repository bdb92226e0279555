package diff

import "testing"

func TestText(t *testing.T) {
	t.Parallel()
	const head = "--- old\\n\n+++ new\n"
	for _, tt := range []struct{ old, next, want string }{
		{"a\n", "a\n", ""},
		{"a\n\tb\n", "a\n\tc\n", head + "@@ -1,2 +1,2 @@\n a\n-\tb\n+\tc\n"},
		{"", "a", head + "@@ -0,0 +1,1 @@\n+a\n\\ No newline at end of file\n"},
		{"a\n", "a\x1b[2J\u202e\r\n", head + "@@ -1,1 +1,1 @@\n-a\n+a\\x1b[2J\\u202e\\r\n"},
		{"a", "\xff\xfe", "Binary values differ: old\\n has 1 bytes, new has 2 bytes\n"},
	} {
		if got := Text("old\n", []byte(tt.old), "new", []byte(tt.next)); got != tt.want {
			t.Errorf("%q to %q: got %q, want %q", tt.old, tt.next, got, tt.want)
		}
	}
}
