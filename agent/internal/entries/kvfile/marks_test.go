package kvfile

import (
	"encoding/binary"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/gossip/gossip/agent/internal/entries/kv"
)

func TestMarksBelongToOneHandler(t *testing.T) {
	t.Parallel()
	for _, saved := range []bool{true, false} {
		dir := t.TempDir()
		if !saved {
			dir = filepath.Join(dir, "missing")
		}
		o := manual(t, filepath.Join(dir, "kv.db"), new(""))

		mark := kv.Stamp{Version: 1, Sum: 2}
		err := errors.Join(
			o.SetHandled("a", "kept", mark), o.SetHandled("a", "removed", mark), o.Unmark("a", "removed"),
			o.SetHandled("b", "other", mark), o.Unmark("b", "kept"))
		if (err == nil) != saved {
			t.Fatalf("saved %t: got %v", saved, err)
		}

		byHandler := map[string]map[string]kv.Stamp{"a": {"kept": mark}, "b": {"other": mark}, "c": {}}
		for handler, want := range byHandler {
			if got, err := o.Handled(handler); err != nil || !maps.Equal(got, want) {
				t.Errorf("saved %t, handler %s: got %v, %v", saved, handler, got, err)
			}
		}
	}
}

// An earlier release saves marks without checksums, and without metadata if it has no entries.
func TestMarksOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	o := manual(t, edited(t, func(tx *bbolt.Tx) error {
		handled, err := tx.CreateBucket(handledBucket)
		if err != nil {
			return err
		}
		marks, err := handled.CreateBucket([]byte("h"))
		if err != nil {
			return err
		}
		return errors.Join(marks.Put([]byte("k"), binary.BigEndian.AppendUint64(nil, 7)),
			tx.DeleteBucket(metaBucket), tx.DeleteBucket(entriesBucket))
	}), new(""))

	if got, err := o.Handled("h"); err != nil || !maps.Equal(got, map[string]kv.Stamp{"k": {Version: 7}}) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestRemovalOfASavedMarkWaitsForTheDisk(t *testing.T) {
	t.Parallel()
	o := manual(t, filepath.Join(t.TempDir(), "kv.db"), new(""))
	if err := o.SetHandled("h", "k", kv.Stamp{Version: 1}); err != nil {
		t.Fatal(err)
	}
	o.err = errors.New("the disk is full")

	err := o.Unmark("h", "k")
	if got, _ := o.Handled("h"); err == nil || len(got) > 0 {
		t.Errorf("got the marks %v, %v; want none, and an error", got, err)
	}
	o.Save()
	if got, err := o.afterKill(t).Handled("h"); err != nil || len(got) > 0 {
		t.Errorf("after the next save: got %v, %v", got, err)
	}
}

func TestMarksOutlastFailedRetries(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "missing")
	o := manual(t, filepath.Join(dir, "kv.db"), new(""))
	if o.SetHandled("h", "k", kv.Stamp{Version: 1}) == nil {
		t.Fatal("a mark was saved without a folder")
	}
	o.Save()

	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	o.Save()

	// This file has neither entries nor a history.
	next := o.afterKill(t)
	marks, marksErr := next.Handled("h")
	_, historyErr := next.History("k")
	if err := errors.Join(marksErr, historyErr); err != nil || len(marks) != 1 {
		t.Errorf("got %v, %v", marks, err)
	}
}

// Without its marks, a handler would run for each entry again.
func TestClosedFileDoesNotPassForOneWithoutMarks(t *testing.T) {
	t.Parallel()
	o := manual(t, filepath.Join(t.TempDir(), "kv.db"), new(""))
	o.stop()
	if _, err := o.Handled("h"); !errors.Is(err, errClosed) {
		t.Errorf("got %v, want %v", err, errClosed)
	}
}
