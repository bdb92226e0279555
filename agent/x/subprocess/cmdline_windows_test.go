package subprocess

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestShellKeepsQuotes(t *testing.T) {
	script := filepath.Join(t.TempDir(), "with space.bat")
	if err := os.WriteFile(script, []byte("@echo %1\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := Capture(t.Context(), Shell(`"`+script+`" "a b"`), 100)
	if got := strings.TrimSpace(string(out)); err != nil || got != `"a b"` {
		t.Errorf("got %q, %v", got, err)
	}
}
