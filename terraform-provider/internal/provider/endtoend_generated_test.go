package provider

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The pages in docs are up to date with the schemas and examples.
func TestDocsAreGenerated(t *testing.T) {
	if testing.Short() {
		t.Skip("it builds and runs the generator of the pages")
	}
	t.Parallel()
	dir := t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "examples"), os.DirFS("../../examples")); err != nil {
		t.Fatal(err)
	}
	generate := exec.CommandContext(t.Context(), "../../../.ci/tfdocs", dir)
	if out, err := generate.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	pages := func(root string) map[string]string {
		found := map[string]string{}
		err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			text, err := os.ReadFile(path)
			found[strings.TrimPrefix(path, root)] = string(text)
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return found
	}
	got, want := pages("../../docs"), pages(filepath.Join(dir, "docs"))
	for page, text := range want {
		if got[page] != text {
			t.Errorf("docs%s differs from the schemas and examples; run 'make docs'", page)
		}
	}
	for page := range got {
		if _, ok := want[page]; !ok {
			t.Errorf("docs%s describes something that the provider lacks; run 'make docs'", page)
		}
	}
}
