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

func TestCheckpointsBelongToOneHandler(t *testing.T) {
	t.Parallel()
	for _, saved := range []bool{true, false} {
		dir := t.TempDir()
		if !saved {
			dir = filepath.Join(dir, "missing")
		}
		o := manual(t, filepath.Join(dir, "kv.db"), new(""))

		checkpoint := kv.Stamp{Version: 1, Sum: 2}
		err := errors.Join(
			o.SetCheckpoint("a", "kept", checkpoint), o.SetCheckpoint("a", "removed", checkpoint), o.DeleteCheckpoints("a", "removed"),
			o.SetCheckpoint("b", "other", checkpoint), o.DeleteCheckpoints("b", "kept"))
		if (err == nil) != saved {
			t.Fatalf("saved %t: got %v", saved, err)
		}

		byHandler := map[string]map[string]kv.Stamp{"a": {"kept": checkpoint}, "b": {"other": checkpoint}, "c": {}}
		for handler, want := range byHandler {
			if got, err := o.LoadCheckpoints(handler); err != nil || !maps.Equal(got, want) {
				t.Errorf("saved %t, handler %s: got %v, %v", saved, handler, got, err)
			}
		}
	}
}

// An earlier release saves checkpoints without checksums, and without metadata if it has no
// entries.
func TestCheckpointsOfAnEarlierRelease(t *testing.T) {
	t.Parallel()
	o := manual(t, edited(t, func(tx *bbolt.Tx) error {
		handled, err := tx.CreateBucket(handledBucket)
		if err != nil {
			return err
		}
		checkpoints, err := handled.CreateBucket([]byte("h"))
		if err != nil {
			return err
		}
		return errors.Join(checkpoints.Put([]byte("k"), binary.BigEndian.AppendUint64(nil, 7)),
			tx.DeleteBucket(metaBucket), tx.DeleteBucket(entriesBucket))
	}), new(""))

	if got, err := o.LoadCheckpoints("h"); err != nil || !maps.Equal(got, map[string]kv.Stamp{"k": {Version: 7}}) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestRemovalOfASavedCheckpointWaitsForTheDisk(t *testing.T) {
	t.Parallel()
	o := manual(t, filepath.Join(t.TempDir(), "kv.db"), new(""))
	if err := o.SetCheckpoint("h", "k", kv.Stamp{Version: 1}); err != nil {
		t.Fatal(err)
	}
	o.err = errors.New("the disk is full")

	err := o.DeleteCheckpoints("h", "k")
	if got, _ := o.LoadCheckpoints("h"); err == nil || len(got) > 0 {
		t.Errorf("got the checkpoints %v, %v; want none, and an error", got, err)
	}
	o.Save()
	if got, err := o.afterKill(t).LoadCheckpoints("h"); err != nil || len(got) > 0 {
		t.Errorf("after the next save: got %v, %v", got, err)
	}
}

func TestCheckpointsOutlastFailedRetries(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "missing")
	o := manual(t, filepath.Join(dir, "kv.db"), new(""))
	if o.SetCheckpoint("h", "k", kv.Stamp{Version: 1}) == nil {
		t.Fatal("a checkpoint was saved without a folder")
	}
	o.Save()

	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	o.Save()

	// This file has neither entries nor a history.
	next := o.afterKill(t)
	checkpoints, loadErr := next.LoadCheckpoints("h")
	_, historyErr := next.History("k")
	if err := errors.Join(loadErr, historyErr); err != nil || len(checkpoints) != 1 {
		t.Errorf("got %v, %v", checkpoints, err)
	}
}

// Without its checkpoints, a handler would run for each entry again.
func TestClosedFileDoesNotPassForOneWithoutCheckpoints(t *testing.T) {
	t.Parallel()
	o := manual(t, filepath.Join(t.TempDir(), "kv.db"), new(""))
	o.stop()
	if _, err := o.LoadCheckpoints("h"); !errors.Is(err, errClosed) {
		t.Errorf("got %v, want %v", err, errClosed)
	}
}
