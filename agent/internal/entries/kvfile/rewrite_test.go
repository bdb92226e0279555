package kvfile

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

func TestFailedReplacementKeepsTheFileAndIsRepeated(t *testing.T) {
	t.Parallel()
	o := manual(t, filepath.Join(t.TempDir(), "kv.db"), new(""))
	o.put(t, 1)
	o.Save()
	o.Hold()
	o.put(t, 3)
	o.Release()

	// The failed attempt removes this folder, as it would an incomplete file.
	if err := os.Mkdir(o.nextPath(), 0o700); err != nil {
		t.Fatal(err)
	}
	o.Save()
	if o.Err() == nil {
		t.Error("the failure is not reported")
	}
	o.wantSaved(t, 1, "")

	o.Save()
	if err := o.Err(); err != nil {
		t.Errorf("the next save: %v", err)
	}
	o.wantSaved(t, 3, "")
}

// sameFile returns a test for whether the path still leads to the present file.
func sameFile(t *testing.T, o opened) func() bool {
	t.Helper()
	before, err := o.handle.Stat()
	if err != nil {
		t.Fatal(err)
	}
	return func() bool {
		after, err := o.handle.Stat()
		return err == nil && os.SameFile(before, after)
	}
}

// During a conflict of stores, the file must keep the entries that it had before.
func TestHoldSavesOnlyTheOrigin(t *testing.T) {
	t.Parallel()
	origin := "first"
	o := manual(t, filepath.Join(t.TempDir(), "kv.db"), &origin)
	o.put(t, 1)
	o.Save()

	origin = "second"
	if err := o.SaveOrigin(); err != nil {
		t.Fatal(err)
	}
	o.wantSaved(t, 1, "first")

	o.Hold()
	o.put(t, 2)
	o.Save()
	if err := o.SaveOrigin(); err != nil {
		t.Fatal(err)
	}
	o.wantSaved(t, 1, "second")

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := o.Flush(ended); !errors.Is(err, context.Canceled) {
		t.Errorf("a client that waits for the held entries got %v", err)
	}

	o.Release()
	o.Save()
	o.wantSaved(t, 2, "second")
}

// A save in several transactions could leave a mixture of two stores.
func TestWhichSavesReplaceTheFileInOneStep(t *testing.T) {
	t.Parallel()
	o := manual(t, filepath.Join(t.TempDir(), "kv.db"), new(""))
	o.put(t, 1)
	o.Save()

	for _, step := range []struct {
		name     string
		change   func()
		replaces bool
	}{
		{"a release without a hold", o.Release, false},
		{"the end of a hold", func() { o.Hold(); o.Release() }, true},
		{"the next write", func() { o.put(t, 1) }, false},
		{"a reset", func() { o.store.Replace(kv.New(kv.Config{}), kv.ID{}) }, true},
		{"the reset of an empty store", func() { o.store.Replace(kv.New(kv.Config{}), kv.ID{}) }, true},
	} {
		same := sameFile(t, o)
		step.change()
		o.Save()
		if err := o.Err(); err != nil || same() == step.replaces {
			t.Errorf("%s: replaced: %t, %v", step.name, !same(), err)
		}
	}
}

func TestIncompleteCopyDoesNotReplaceTheFile(t *testing.T) {
	t.Parallel()
	o := manual(t, filepath.Join(t.TempDir(), "kv.db"), new("old"))
	o.put(t, 1)
	o.Save()
	for _, key := range []string{"a", "b", "c"} {
		o.write(t, kv.Write{Key: key, Value: make([]byte, batchSize/2)})
	}

	u := o.store.TakeUnsaved()
	u.Keys["c"] = unsavable()
	if err := o.rewrite(u, meta{}); err == nil || len(u.Keys) != 3 {
		t.Errorf("got %v, and %d unsaved keys; want an error and all 3", err, len(u.Keys))
	}
	o.wantSaved(t, 1, "old")
}

func TestReplacementKeepsWhatHasNotChanged(t *testing.T) {
	t.Parallel()
	o := manual(t, filepath.Join(t.TempDir(), "kv.db"), new(""))
	o.write(t, kv.Write{Key: "unchanged"})
	o.Save()
	if err := o.SetCheckpoint("h", "unchanged", kv.Stamp{Version: 1}); err != nil {
		t.Fatal(err)
	}

	o.Hold()
	o.write(t, kv.Write{Key: "new"})
	o.Release()
	o.Save()

	next := o.afterKill(t)
	if checkpoints, err := next.LoadCheckpoints("h"); err != nil || len(checkpoints) != 1 || next.store.Digest() != o.store.Digest() {
		t.Errorf("got %+v and the checkpoints %v, %v", next.store.Stats(), checkpoints, err)
	}
}

// Otherwise the next start would not notice a missing entry.
func TestFileCountsAsCompleteWithChecksums(t *testing.T) {
	t.Parallel()
	for name, path := range map[string]string{
		"a new file":       filepath.Join(t.TempDir(), "kv.db"),
		"after a rollback": edited(t, func(tx *bbolt.Tx) error { return tx.DeleteBucket(sumsBucket) }),
	} {
		o := manual(t, path, new(""))
		if o.db != nil {
			o.Hold()
			o.Release()
		}
		o.put(t, 1)
		o.Save()
		if !o.afterKill(t).hasAllChecksums.Load() || !o.hasAllChecksums.Load() {
			t.Errorf("%s: the file counts as that of an earlier release", name)
		}
	}
}

func TestInterruptedReplacementIsRemovedAtTheStart(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "kv.db")
	if err := os.WriteFile(path+".new", []byte("cut"), 0o600); err != nil {
		t.Fatal(err)
	}

	o := manual(t, path, new(""))
	if _, err := os.Stat(o.nextPath()); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("got %v, want no file", err)
	}
}
