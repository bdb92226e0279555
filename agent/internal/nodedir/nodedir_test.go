package nodedir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/x/format"
)

// dataDir is a data_dir whose stores contain the name of the agent that created them.
type dataDir struct {
	*testing.T
	root string
}

func inDataDir(t *testing.T, name string, test func(dataDir)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) { test(dataDir{t, t.TempDir()}) })
	})
}

const hostName, configured = true, false

func (d dataDir) must(err error) {
	d.Helper()
	if err != nil {
		d.Fatal(err)
	}
}

func (d dataDir) path(names ...string) string { return filepath.Join(d.root, filepath.Join(names...)) }

func (d dataDir) write(node, file, text string) {
	d.Helper()
	d.must(os.MkdirAll(d.path(node), 0o700))
	d.must(os.WriteFile(d.path(node, file), []byte(text), 0o600))
}

func (d dataDir) open(node string, afterHost bool) (*Dir, error) {
	return Open(Config{Path: d.path(node), Node: node, NamedAfterHost: afterHost, Owner: node, Log: hclog.NewNullLogger()})
}

// start opens a folder, and checks that it has the store that an agent of the name creator made.
func (d dataDir) start(node string, afterHost bool, creator string, former ...string) *Dir {
	d.Helper()
	dir, err := d.open(node, afterHost)
	d.must(err)
	d.Cleanup(func() { _ = dir.Close() })
	got, err := os.ReadFile(d.path(node, storeFile))
	if err != nil {
		got = []byte(node)
		d.write(node, storeFile, node)
	}
	if string(got) != creator || !slices.Equal(dir.FormerNames(), former) {
		d.Fatalf("%s has the store of %s and the former names %q, want %s and %q", node, got, dir.FormerNames(), creator, former)
	}
	return dir
}

func (d dataDir) run(node string, afterHost bool, creator string, former ...string) {
	d.Helper()
	d.must(d.start(node, afterHost, creator, former...).Close())
}

func (d dataDir) wantUnused(dir *Dir, nodes ...string) {
	d.Helper()
	var want []string
	for _, node := range nodes {
		want = append(want, d.path(node))
	}
	if got := dir.Unused(); !slices.Equal(got, want) {
		d.Errorf("unused folders %q, want %q", got, want)
	}
}

func TestTakeOver(t *testing.T) {
	t.Parallel()
	inDataDir(t, "there and back", func(d dataDir) {
		d.run("a", hostName, "a")
		d.run("b", hostName, "a", "a")
		d.run("c", hostName, "a", "a", "b")
		dir := d.start("a", hostName, "a", "b", "c")
		d.wantUnused(dir)
		dir.ForgetFormerNames()
		d.must(dir.Close())
		d.run("a", hostName, "a")
	})
	inDataDir(t, "from a release", func(d dataDir) {
		d.write("a%20b", storeFile, "a b")
		d.write("lost+found", "file", "")
		d.write("", "keyring", "")
		d.run("c", hostName, "a b", "a b")
	})
	inDataDir(t, "killed before the rename", func(d dataDir) {
		d.write("a", storeFile, "a")
		d.must(record{Node: "a"}.write(d.path("a")))
		d.run("b", hostName, "a", "a")
	})
	inDataDir(t, "killed after the rename, or renamed by the operator", func(d dataDir) {
		d.run("a", hostName, "a")
		d.must(os.Rename(d.path("a"), d.path("b")))
		d.run("b", hostName, "a", "a")
	})
	inDataDir(t, "the operator follows the remedy", func(d dataDir) {
		d.write("a", storeFile, "a")
		d.write("b", storeFile, "b")
		if _, err := d.open("c", hostName); err == nil {
			d.Fatal("no refusal")
		}
		d.must(os.Rename(d.path("a"), d.path("c")))
		d.run("c", hostName, "a", "a")

		d.write("x", storeFile, "x")
		d.run("y", configured, "y")
		d.must(errors.Join(os.RemoveAll(d.path("y")), os.Rename(d.path("x"), d.path("y"))))
		d.run("y", configured, "x", "x")
	})
	inDataDir(t, "without a store", func(d dataDir) {
		for _, file := range []string{"services.json", "tag-changes.json", recordFile} {
			d.root = d.TempDir()
			d.write("a", file, "{}")
			d.run("b", hostName, "b", "a")
			if _, err := os.Stat(d.path("b", file)); err != nil {
				d.Error(err)
			}
		}
	})
	inDataDir(t, "beside a folder without data", func(d dataDir) {
		d.run("a", hostName, "a")
		d.write("failed-start", recordFile, "{}")
		d.wantUnused(d.start("b", hostName, "a", "a"))
	})
	inDataDir(t, "damaged record", func(d dataDir) {
		d.run("a", hostName, "a")
		d.write("a", recordFile, "\x00\x00")
		d.run("b", hostName, "a", "a")
	})
	inDataDir(t, "beside a stopped agent with a node_name", func(d dataDir) {
		d.run("a", hostName, "a")
		d.run("x", configured, "x")
		d.run("b", hostName, "a", "a")
		d.run("x", configured, "x")
	})
	inDataDir(t, "while another starting agent looks at the folder", func(d dataDir) {
		d.run("a", hostName, "a")
		release, err := folder{path: d.path("a")}.lock()
		d.must(err)
		time.AfterFunc(lockPause, release)
		d.run("b", hostName, "a", "a")
	})
}

func TestNoTakeOver(t *testing.T) {
	t.Parallel()
	inDataDir(t, "in use", func(d dataDir) {
		d.start("a", hostName, "a")
		d.wantUnused(d.start("b", hostName, "b"))
	})
	inDataDir(t, "of a stopped agent with a node_name", func(d dataDir) {
		d.run("x", configured, "x")
		d.must(os.Chtimes(d.path("x", lockFile), time.Time{}, time.Unix(1e9, 0))) // file times are coarse
		dir := d.start("a", hostName, "a")
		d.wantUnused(dir, "x")
		d.run("x", configured, "x")
		d.wantUnused(dir)
	})
	inDataDir(t, "by an agent with a node_name", func(d dataDir) {
		d.run("a", hostName, "a")
		dir := d.start("x", configured, "x")
		d.wantUnused(dir, "a")
		d.must(os.RemoveAll(d.path("a")))
		d.wantUnused(dir)
	})
	inDataDir(t, "its own folder exists", func(d dataDir) {
		d.write("a", storeFile, "a")
		d.write("b", storeFile, "b")
		d.wantUnused(d.start("b", hostName, "b"), "a")
	})
	inDataDir(t, "several", func(d dataDir) {
		d.write("a", storeFile, "a")
		d.write("b", storeFile, "b")
		for range 2 { // a refusal must leave no folder that the next start would use
			_, err := d.open("c", hostName)
			want := d.path("a") + ", " + d.path("b") + "; to use a directory, rename it to " + d.path("c")
			if err == nil || errors.Is(err, ErrUnusable) || !strings.Contains(err.Error(), want) {
				d.Fatalf("got %v, want a refusal with %q", err, want)
			}
		}
		d.run("c", configured, "c")
		d.run("c", hostName, "c")
	})
	inDataDir(t, "newer format", func(d dataDir) {
		d.write("a", storeFile, "a")
		d.write("a", recordFile, `{"format": 2}`)
		for _, node := range []string{"a", "b"} {
			_, err := d.open(node, hostName)
			if _, newer := errors.AsType[*format.NewerError](err); !newer {
				d.Errorf("%s: got %v, want a refusal", node, err)
			}
		}
	})
}
