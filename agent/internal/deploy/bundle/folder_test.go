package bundle

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"testing"
)

func TestReadFolder(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("requires modes and links")
	}
	for want, spoil := range map[string]func(path string) error{
		"":           func(path string) error { return os.Mkdir(path, 0o700) },
		"is a link":  func(path string) error { return os.Symlink("empty", path) },
		"repository": func(path string) error { return os.MkdirAll(path+"/.git", 0o700) },
		"1 MiB":      func(path string) error { return errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 8<<30)) },
		"200 files": func(path string) (err error) {
			for i := range MaxFiles {
				err = errors.Join(err, os.WriteFile(fmt.Sprint(path, i), nil, 0o600))
			}
			return err
		},
	} {
		dir := t.TempDir()
		must(0, os.Mkdir(filepath.Join(dir, "bin"), 0o700))
		_, err := ReadFolder(dir)
		refused(t, err, "has no file")
		for _, f := range sample {
			must(0, os.WriteFile(filepath.Join(dir, f.Name), f.Data, map[bool]os.FileMode{false: 0o666, true: 0o700}[f.Executable]))
		}
		must(0, spoil(filepath.Join(dir, "other")))
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		files, err := ReadFolder(dir)
		if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > 16<<20 {
			t.Errorf("%s: it has allocated %d bytes", want, after.TotalAlloc-before.TotalAlloc)
		}
		if want != "" {
			refused(t, err, want)
		} else if _, h, _ := fixedKey().Seal("v2", files); h != must(ParseHeader(fixedValue())) {
			t.Errorf("got %+v, %v", files, err)
		}
	}
}
