package safefile

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestRemoveLeftovers(t *testing.T) {
	t.Parallel()
	names := []string{".f.123.tmp", ".f.x.123.tmp", ".g.json.123", ".f.tmp", ".f..tmp", "f.123.tmp", ".f.1", "g.json", "g.json.1", ".g.json."}
	for file, removed := range map[string][]string{"f": names[:1], "g.json": nil, ".": names[:2]} {
		dir := t.TempDir()
		for _, name := range names {
			if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		RemoveLeftovers(filepath.Join(dir, file))
		for _, name := range names {
			if _, err := os.Stat(filepath.Join(dir, name)); (err != nil) != slices.Contains(removed, name) {
				t.Errorf("leftovers of %s: %s: got %v", file, name, err)
			}
		}
	}
}
