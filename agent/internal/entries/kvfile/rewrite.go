package kvfile

import (
	"errors"
	"fmt"
	"os"

	"go.etcd.io/bbolt"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/system/atomicfile"
)

// Hold stops or resumes the saving of entries. When it returns, no save is in progress. Changes
// in between are saved afterwards.
func (f *File) Hold(held bool) {
	f.writing.Lock()
	defer f.writing.Unlock()
	f.held = held
}

// nextPath is the name of a new file until it is complete.
func (f *File) nextPath() string { return f.cfg.Path + ".new" }

// rewrite replaces the file in one step by one with all entries of the store, and without a history.
// It keeps the marks of handlers, so that these run for the differences. The caller holds writing.
func (f *File) rewrite(m meta) (err error) {
	f.marking.Lock()
	defer f.marking.Unlock()
	defer func() {
		if err != nil {
			_ = os.Remove(f.nextPath())
			err = fmt.Errorf("cannot replace the file of entries %s: %w", f.cfg.Path, err)
		}
	}()
	next, err := bbolt.Open(f.nextPath(), 0o600, &bbolt.Options{Timeout: lockWait})
	if err != nil {
		return err
	}
	if err := errors.Join(f.fill(next, m), next.Close()); err != nil {
		return err
	}
	f.replacing.Lock()
	defer f.replacing.Unlock()
	f.mu.Lock()
	old := f.db
	f.db = nil
	f.mu.Unlock()
	if old != nil { // Windows does not replace a file that is open
		_ = guard(old.Close)
	}
	if err = atomicfile.Rename(f.nextPath(), f.cfg.Path); err == nil {
		f.complete.Store(true)
	}
	_, openErr := f.open()
	return errors.Join(err, openErr)
}

// fill writes the entries of the store and the marks of the present file into an empty one.
func (f *File) fill(next *bbolt.DB, m meta) error {
	all := kv.Unsaved{Keys: map[string][]*kv.Entry{}}
	f.cfg.Store.Each("", "", func(e *kv.Entry) bool {
		all.Keys[e.Key] = nil
		return true
	})
	writer := &File{cfg: f.cfg}
	if err := writer.save(next, &all, m); err != nil {
		return err
	}
	return writer.commit(next, func(to *bbolt.Tx) error {
		return f.update(func(db *bbolt.DB) error {
			return db.View(func(from *bbolt.Tx) error { return copyMarks(to, from) })
		}, false)
	})
}

func copyMarks(to, from *bbolt.Tx) error {
	handled := from.Bucket(handledBucket)
	if handled == nil {
		return nil
	}
	copies, err := to.CreateBucket(handledBucket)
	if err != nil {
		return err
	}
	return handled.ForEachBucket(func(handler []byte) error {
		one, err := copies.CreateBucket(handler)
		if err != nil {
			return err
		}
		return handled.Bucket(handler).ForEach(func(key, mark []byte) error {
			return one.Put(key, append([]byte{}, mark...)) // bbolt keeps the value until the commit
		})
	})
}
