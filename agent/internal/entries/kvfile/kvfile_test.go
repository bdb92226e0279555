package kvfile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.etcd.io/bbolt"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

type opened struct {
	*File
	store *kv.Store
	log   *bytes.Buffer
	stop  func()
}

func open(t *testing.T, path string) opened {
	t.Helper()
	var log bytes.Buffer
	store := kv.New(kv.Config{Writer: "a", Limit: 8 << 20, TombstoneTTL: time.Hour})
	f, err := Open(Config{Path: path, Store: store, Log: hclog.New(&hclog.LoggerOptions{Output: &log})})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.Run(ctx)
	}()
	stop := func() {
		cancel()
		<-done
	}
	t.Cleanup(stop)
	return opened{f, store, &log, stop}
}

func (o opened) put(t *testing.T, n int) {
	t.Helper()
	for i := range n {
		if _, err := o.store.Write(time.Now(), kv.Write{Key: fmt.Sprintf("key/%04d", i), Value: bytes.Repeat([]byte("v"), 1000)}); err != nil {
			t.Fatal(err)
		}
	}
}

func (o opened) flush(t *testing.T) {
	t.Helper()
	if err := o.Flush(t.Context()); err != nil {
		t.Fatalf("flush: %v", err)
	}
}

// manual is a file without Run, so it saves only when the test calls Save.
func manual(t *testing.T, path string, origin *string) opened {
	t.Helper()
	store := kv.New(kv.Config{Writer: "a", Limit: 8 << 20, TombstoneTTL: time.Hour})
	cfg := Config{Path: path, Store: store, Log: hclog.NewNullLogger()}
	cfg.Origin = func() []byte { return []byte(*origin) }
	f, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	stop := sync.OnceFunc(func() { f.Run(ended) })
	t.Cleanup(stop)
	return opened{File: f, store: store, stop: stop}
}

// afterKill returns what the next run would load if the agent were killed now.
func (o opened) afterKill(t *testing.T) opened {
	t.Helper()
	path := filepath.Join(t.TempDir(), "kv.db")
	if err := os.WriteFile(path, read(t, o.cfg.Path), 0o600); err != nil {
		t.Fatal(err)
	}
	return manual(t, path, new(""))
}

func (o opened) wantSaved(t *testing.T, entries int, origin string) {
	t.Helper()
	next := o.afterKill(t)
	if got := next.store.Stats().Entries; got != entries || string(next.Origin()) != origin {
		t.Errorf("the file has %d entries and the origin %q, want %d and %q", got, next.Origin(), entries, origin)
	}
}

func TestReopen(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "kv.db")
	a := open(t, path)
	a.stop()
	if _, err := os.Stat(path); err == nil {
		t.Error("there is a file without entries")
	}
	a = open(t, path)
	a.put(t, 50)
	if _, err := a.store.Write(time.Now(), kv.Write{Key: "key/0007", Delete: true}); err != nil {
		t.Fatal(err)
	}
	a.flush(t)
	if err := a.SetCheckpoint("app/=./apply", "key/0001", kv.Stamp{Version: 17, Sum: 3}); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(Config{Path: path, Store: kv.New(kv.Config{}), Log: hclog.NewNullLogger()}); err == nil || !strings.Contains(err.Error(), "another agent") {
		t.Errorf("opened twice: got error %v", err)
	}
	a.stop()
	if err := a.SetCheckpoint("app/=./apply", "key/0002", kv.Stamp{Version: 18}); !errors.Is(err, errClosed) {
		t.Errorf("a handler that ends after the agent: got %v, want %v", err, errClosed)
	}

	b := open(t, path)
	if got, want := b.store.Stats(), a.store.Stats(); got != want {
		t.Errorf("after reopening: got %+v, want %+v", got, want)
	}
	if got, err := b.LoadCheckpoints("app/=./apply"); err != nil || len(got) != 1 || got["key/0001"] != (kv.Stamp{Version: 17, Sum: 3}) {
		t.Errorf("handled: got %v, %v", got, err)
	}
	b.store.SetPresence(kv.Presence{Forgot: b.store.Stats().Newest})
	if gone := b.store.Expire(time.Now()); gone != 1 {
		t.Fatalf("%d tombstones were forgotten", gone)
	}
	b.stop()
	if c := open(t, path); c.store.Stats().Tombstones != 0 || c.store.Presence().Forgot == 0 {
		t.Error("the tombstone is still in the file")
	}
}

// TestDamage: wherever the file is cut off or overwritten, the agent starts and can save entries again.
func TestDamage(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "kv.db")
	a := open(t, path)
	a.put(t, 300)
	a.flush(t)
	a.stop()
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for part := range 16 {
		at := len(whole) * part / 16
		for name, content := range map[string][]byte{
			"cut":         whole[:at],
			"short":       whole[:part*500],
			"overwritten": append(append(bytes.Clone(whole[:at]), bytes.Repeat([]byte{0xa5}, len(whole)/16)...), whole[at+len(whole)/16:]...),
		} {
			path := filepath.Join(t.TempDir(), "kv.db")
			if err := os.WriteFile(path, content, 0o600); err != nil {
				t.Fatal(err)
			}
			b := open(t, path)
			read := b.store.Stats().Entries
			b.put(t, 300)
			b.flush(t)
			b.stop()
			if c := open(t, path); c.store.Stats().Entries != 300 {
				t.Errorf("%s at %d/16: %d entries were read, and %d after writing 300; log:\n%s",
					name, part, read, c.store.Stats().Entries, b.log)
			}
		}
	}
}

func TestStopWithUnsavedEntries(t *testing.T) {
	t.Parallel()
	o := open(t, filepath.Join(t.TempDir(), "missing", "kv.db"))
	o.put(t, 1)
	if o.Flush(t.Context()) == nil {
		t.Fatal("saved into a folder that does not exist")
	}
	o.stop() // must not retry forever
}

func TestCheckpointsAreSavedWhenTheDiskHasRoom(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "missing")
	path := filepath.Join(dir, "kv.db")
	a := open(t, path)
	for _, key := range []string{"kept", "removed", "replaced"} {
		if a.SetCheckpoint("h", key, kv.Stamp{Version: 1}) == nil {
			t.Fatal("a checkpoint was saved without a folder")
		}
	}
	_ = a.DeleteCheckpoints("h", "removed")
	if err := errors.Join(os.Mkdir(dir, 0o700), a.SetCheckpoint("h", "replaced", kv.Stamp{Version: 2})); err != nil {
		t.Fatal(err)
	}
	want := map[string]kv.Stamp{"kept": {Version: 1}, "replaced": {Version: 2}}
	if got, err := a.LoadCheckpoints("h"); err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
	a.stop()
	if got, err := open(t, path).LoadCheckpoints("h"); err != nil || !maps.Equal(got, want) {
		t.Errorf("after reopening: got %v, %v", got, err)
	}
}

// A save into a file that has lost its name would succeed, and be gone after a restart.
func TestRemovedFileIsReported(t *testing.T) {
	t.Parallel()
	for _, replaced := range []bool{false, true} {
		path := filepath.Join(t.TempDir(), "kv.db")
		a := open(t, path)
		a.put(t, 1)
		a.flush(t)
		if err := os.Rename(path, path+".moved"); err != nil {
			t.Skip("this system renames no open file")
		}
		if replaced {
			if err := os.WriteFile(path, []byte("a copy"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		a.put(t, 2)
		if err := a.Flush(t.Context()); err == nil || !strings.Contains(err.Error(), "deleted or replaced") {
			t.Errorf("replaced is %t: got %v", replaced, err)
		}
		if err := os.Rename(path+".moved", path); err != nil {
			t.Fatal(err)
		}
		a.Save()
		a.flush(t)
	}
}

// With a checkpoint that is newer than its entry, a restart would run the handler with the old
// value.
func TestCheckpointIsNotSavedBeforeItsEntry(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "kv.db")
	a := open(t, path)
	a.put(t, 1)
	a.flush(t)
	old := map[string]kv.Stamp{"changed": {Version: 1}, "deleted": {Version: 1}}
	for key, checkpoint := range old {
		if err := a.SetCheckpoint("h", key, checkpoint); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Rename(path, path+".moved"); err != nil {
		t.Skip("this system renames no open file")
	}
	a.put(t, 2)
	if a.Flush(t.Context()) == nil || a.SetCheckpoint("h", "changed", kv.Stamp{Version: 2}) == nil || a.DeleteCheckpoints("h", "deleted") == nil {
		t.Error("an entry or a checkpoint counts as saved")
	}
	a.stop()
	if got, err := open(t, path+".moved").LoadCheckpoints("h"); err != nil || !maps.Equal(got, old) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestDamageWhileRunningSavesAllEntriesAgain(t *testing.T) {
	t.Parallel()
	o := manual(t, filepath.Join(t.TempDir(), "kv.db"), new(""))
	findDamage := func() error {
		return o.withDB(func(db *bbolt.DB) error {
			t.Cleanup(func() { _ = db.Close() }) // Windows deletes no file that is mapped
			return &damageError{"test"}
		}, createIfNoFile)
	}
	o.put(t, 3)
	o.Save()

	if err := findDamage(); !errors.Is(err, errSetAside) {
		t.Fatalf("got %v, want %v", err, errSetAside)
	}
	o.Save()
	o.wantSaved(t, 3, "")

	// After the second time, the file must not pass for one without checkpoints.
	_ = findDamage()
	if checkpoints, err := o.LoadCheckpoints("h"); err == nil {
		t.Errorf("got the checkpoints %v, want an error", checkpoints)
	}
}

// Its entries may be the only copy.
func TestFileThatCannotBeOpenedOrRenamedStays(t *testing.T) {
	t.Parallel()
	for name, files := range map[string][]string{
		"it is a folder":         {"kv.db/file"},
		"its new name is in use": {"kv.db", "kv.db.damaged/file"},
	} {
		dir := t.TempDir()
		for _, file := range files {
			path := filepath.Join(dir, file)
			err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("cut"), 0o600))
			if err != nil {
				t.Fatal(err)
			}
		}

		path := filepath.Join(dir, "kv.db")
		_, err := Open(Config{Path: path, Store: kv.New(kv.Config{}), Log: hclog.NewNullLogger()})
		if err == nil || string(read(t, filepath.Join(dir, files[0]))) != "cut" {
			t.Errorf("%s: got %v, want an error and the same file", name, err)
		}
	}
}

func TestFailedSaveIsRepeatedWithoutAnotherChange(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "missing")
	synctest.Test(t, func(t *testing.T) {
		o := open(t, filepath.Join(dir, "kv.db"))
		o.put(t, 1)
		time.Sleep(5 * time.Minute)
		synctest.Wait()
		if o.Err() == nil {
			t.Fatal("saved into a folder that does not exist")
		}

		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		time.Sleep(lastRetry)
		synctest.Wait()
		o.wantSaved(t, 1, "")
	})
}

// bbolt has no error value for this case.
func TestFileWithOnlyOneHeaderIsDamaged(t *testing.T) {
	t.Parallel()
	whole := read(t, edited(t, func(*bbolt.Tx) error { return nil }))
	if _, damaged := reopen(t, filepath.Join(t.TempDir(), "kv.db"), whole[:minSize-1]); !damaged {
		t.Error("the file was not set aside")
	}
}
