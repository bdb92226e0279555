package plugin

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestInstall(t *testing.T) {
	dir := t.TempDir()
	for _, step := range []struct {
		version, program, number string
		replaces                 bool
	}{
		{"v1.2.3-dev", "first", "1.2.3", false},
		{"v1.2.3-dev", "first", "1.2.3", false},
		{"v1.2.3", "second", "1.2.3", true},
		{"1.3.0", "third", "1.3.0", false},
	} {
		var out strings.Builder
		if err := install(&out, dir, step.version, []byte(step.program)); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(out.String(), "providers lock") != step.replaces {
			t.Errorf("%+v printed %q", step, &out)
		}
		files, err := filepath.Glob(filepath.Join(dir, "*", source, step.number, "*", "*"))
		if err != nil || len(files) != 2 {
			t.Fatalf("%+v: got %q, %v; want one file for each registry", step, files, err)
		}
		for _, file := range files {
			if got, err := os.ReadFile(file); string(got) != step.program {
				t.Errorf("%+v: %s has %q, %v", step, file, got, err)
			}
		}
	}
	if err := install(io.Discard, dir, "nightly", nil); err == nil {
		t.Error("installed a version that Terraform would ignore")
	}
}
