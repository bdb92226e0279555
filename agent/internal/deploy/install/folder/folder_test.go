//go:build unix

package folder

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/agenttest/crash"
	"github.com/gossip/gossip/agent/internal/deploy/bundle"
	"github.com/gossip/gossip/agent/x/safefile"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func want(t *testing.T, got any, text string) {
	t.Helper()
	if fmt.Sprint(got) != text {
		t.Fatalf("got %v, want %s", got, text)
	}
}

// files reads words such as name=content. The file "run" is executable.
func files(text string) (list []bundle.File) {
	for word := range strings.FieldsSeq(text) {
		name, data, _ := strings.Cut(word, "=")
		list = append(list, bundle.File{Name: name, Executable: name == "run", Data: []byte(data)})
	}
	return list
}

func in(dir string) Folder {
	return Folder{Dir: filepath.Join(dir, "srv"), Journal: filepath.Join(dir, "journal")}
}

const own = "a=own z=own"

func newHost(t *testing.T, dir string) Folder {
	f := in(dir)
	must(t, os.Mkdir(f.Dir, 0o750))
	must(t, safefile.SyncDir(f.Dir))
	for _, file := range files(own) {
		must(t, safefile.Write(f.path(file.Name), file.Data, safefile.Options{Mode: 0o660}))
	}
	return f
}

func apply(t *testing.T, f Folder, release string) *Change {
	t.Helper()
	c, err := f.Plan(files(release))
	must(t, err)
	must(t, c.Apply())
	return c
}

func content(t *testing.T, dir string) string {
	var words []string
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, err error) error {
		if data, unread := os.ReadFile(filepath.Join(dir, name)); unread == nil {
			name += "=" + string(data)
		}
		words = append(words, name)
		return err
	}))
	return strings.Join(words[1:], " ")
}

// In the second release, a file becomes a folder, and a folder a file.
var (
	releases = []string{"a=1 b=1 c/d/e=1", "b/x=2 c=2 z=2", ""}
	results  = []string{own, "a=1 b=1 c c/d c/d/e=1 z=own", "a=own b b/x=2 c=2 z=2", own}
)

func TestPowerFailure(t *testing.T) {
	crash.Test(t, func(dir string, confirm func()) {
		f := newHost(t, dir)
		confirm()
		for _, release := range releases {
			apply(t, f, release)
			confirm()
		}
	}, func(t *testing.T, im crash.Image) {
		if im.Confirmed == 0 {
			return
		}
		// The journal names the folder, which each image has at another path.
		open := func() Folder {
			dir := t.TempDir()
			must(t, os.CopyFS(dir, os.DirFS(im.Dir)))
			j, err := in(dir).read()
			must(t, err)
			for _, e := range j.Folders {
				must(t, in(dir).save(e))
			}
			return in(dir)
		}
		finished := open()
		must(t, finished.Finish())
		if got := content(t, finished.Dir); !slices.Contains(results[im.Confirmed-1:min(im.Confirmed+1, len(results))], got) {
			t.Fatalf("the folder has %s", got)
		}
		for _, f := range []Folder{finished, open()} {
			apply(t, f, "")
			want(t, content(t, f.Dir), own)
		}
	})
}

func TestStage(t *testing.T) {
	f := newHost(t, t.TempDir())
	must(t, os.WriteFile(f.path("../shared"), nil, 0o600))
	for i, release := range releases {
		c, err := f.Plan(files(release))
		must(t, err)
		place := t.TempDir()
		must(t, c.Stage(place))
		want(t, content(t, place+f.Dir), results[i+1])
		want(t, content(t, f.Dir), results[i])
		_, err = os.Stat(place + f.path("../shared"))
		must(t, err)
		must(t, c.Apply())
	}
}

func TestModes(t *testing.T) {
	for mode, result := range map[fs.FileMode]string{0: "[700 644 644 755]", 0o640: "[750 660 640 750]"} {
		f := newHost(t, t.TempDir())
		modes := func(names ...string) (list []string) {
			for _, name := range names {
				info, err := os.Stat(f.path(name))
				must(t, err)
				list = append(list, fmt.Sprintf("%o", info.Mode().Perm()))
			}
			return list
		}
		f.NewMode = mode
		equal, _ := os.Stat(f.path("z"))
		want(t, apply(t, f, "a=1 b=1 run=1 z=own").Differing, "[a b run]")
		want(t, modes(".", "a", "b", "run"), result)
		now, _ := os.Stat(f.path("z"))
		want(t, os.SameFile(equal, now), "true")
		apply(t, f, "")
		want(t, modes(".", "a", "z"), "[750 660 660]")
		want(t, f.Owned(), "false")
	}
}

func TestObstacles(t *testing.T) {
	f := newHost(t, t.TempDir())
	must(t, os.Symlink(t.TempDir(), f.path("link")))
	must(t, os.MkdirAll(f.path("data/empty"), 0o700))
	must(t, os.WriteFile(f.path("data/db"), nil, 0o600))
	for _, release := range []string{"link", "link/x", "a/x", "data", tempName} {
		if _, err := f.Plan(files(release)); err == nil {
			t.Errorf("%s is accepted", release)
		}
	}
	apply(t, f, "data/empty=1")
	want(t, content(t, f.path("data")), "db= empty=1")
}
