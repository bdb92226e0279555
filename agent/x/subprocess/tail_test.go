package subprocess

import (
	"strings"
	"testing"
)

func TestTail(t *testing.T) {
	t.Parallel()
	var all strings.Builder
	out := &tail{keep: 10}
	for _, s := range []string{"", "abc", strings.Repeat("x", 25), "0123456789", "y", "z", strings.Repeat("w", 9)} {
		all.WriteString(s)
		if n, err := out.Write([]byte(s)); n != len(s) || err != nil {
			t.Fatalf("Write = %d, %v", n, err)
		}
		want := all.String()
		if got := string(out.end()); got != want[max(0, len(want)-10):] {
			t.Fatalf("kept %q of %q", got, want)
		}
	}
	if cap(out.buf) > 64 {
		t.Errorf("a tail of 10 bytes holds %d", cap(out.buf))
	}
	if end, total := out.take(); len(end) != 10 || total != int64(all.Len()) {
		t.Errorf("took %q of %d bytes, want %d", end, total, all.Len())
	}
	if n, err := out.Write([]byte("later")); n != 5 || err != nil || len(out.buf) != 0 {
		t.Errorf("after take, Write = %d, %v, and %d bytes are kept", n, err, len(out.buf))
	}
}
