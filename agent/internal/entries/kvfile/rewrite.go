package kvfile

import (
	"errors"
	"fmt"
	"maps"
	"os"

	"go.etcd.io/bbolt"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/x/safefile"
)

// Hold stops the saving of entries. When it returns, no save is in progress.
func (f *File) Hold() {
	f.writing.Lock()
	defer f.writing.Unlock()
	f.held = true
}

// SaveOrigin saves the origin alone during a Hold. Otherwise, it does nothing.
func (f *File) SaveOrigin() error {
	f.writing.Lock()
	defer f.writing.Unlock()
	if !f.held {
		return nil
	}
	m := f.meta
	m.origin = f.cfg.Origin()
	return f.withDB(func(db *bbolt.DB) error { return f.commit(db, m.save) }, skipIfNoFile)
}

// Release ends Hold. The next save has all changes since, or none of them if the agent is killed.
func (f *File) Release() {
	f.writing.Lock()
	defer f.writing.Unlock()
	if f.held {
		f.needsRewrite = true
	}
	f.held = false
}

// nextPath is the name of a new file until it is complete.
func (f *File) nextPath() string { return f.cfg.Path + ".new" }

// rewrite saves changes all or none: it writes them into a copy of the file, and replaces the file
// by that. One transaction of this size would be slow. The caller holds writing.
func (f *File) rewrite(u kv.Unsaved, m meta) (err error) {
	f.checkpointing.Lock()
	defer f.checkpointing.Unlock()
	defer func() {
		if err != nil {
			_ = os.Remove(f.nextPath())
			err = fmt.Errorf("cannot replace the file of entries %s: %w", f.cfg.Path, err)
		}
	}()

	// Copy the file, if there is one.
	err = f.withDB(func(db *bbolt.DB) error {
		return db.View(func(tx *bbolt.Tx) error { return tx.CopyFile(f.nextPath(), 0o600) })
	}, skipIfNoFile)
	if err != nil {
		return err
	}

	// Save the changes in the copy. A separate File writes it, so that f is unchanged after a
	// failure.
	next, err := bbolt.Open(f.nextPath(), 0o600, &bbolt.Options{Timeout: lockWait})
	if err != nil {
		return err
	}
	u.Keys = maps.Clone(u.Keys) // save removes them
	writer := &File{cfg: f.cfg}
	err = guard(func() error {
		if err := writer.save(next, &u, m); err != nil {
			return err
		}
		// An empty transaction records that all entries have checksums.
		return writer.commit(next, func(*bbolt.Tx) error { return nil })
	})
	if err := errors.Join(err, next.Close()); err != nil {
		return err
	}

	// Put the copy in place. The file is opened again even if that fails.
	f.replacing.Lock()
	defer f.replacing.Unlock()
	f.mu.Lock()
	old := f.db
	f.db = nil
	f.mu.Unlock()
	if old != nil { // Windows does not replace a file that is open
		_ = guard(old.Close)
	}
	if err = safefile.Rename(f.nextPath(), f.cfg.Path); err == nil {
		f.hasAllChecksums.Store(true)
	}
	_, openErr := f.open()
	return errors.Join(err, openErr)
}
