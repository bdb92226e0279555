// Package kvfile keeps the entries of package kv in a file, so that an agent has them when it
// starts. The other agents have them as well: if the file is damaged or the disk is full, the agent
// goes on without it.
//
// The pages of kv.db are checked before bbolt reads them. bbolt follows page numbers without a
// limit, and Go cannot recover from a stack overflow. pages.go knows bbolt's layout; check it when
// you update bbolt.
//
// A new agent saves a large fetch once, at its end, unless a client waits. Entries arrive in random
// order, so each save would rewrite the file.
package kvfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/x/safefile"
	"github.com/gossip/gossip/agent/x/suggest"
)

// minSize is the size of the smallest file that bbolt accepts.
var minSize = 2 * int64(os.Getpagesize())

const (
	lockWait = time.Second // for another agent to release the file
	// Time between attempts to write after a failure. It doubles with each.
	firstRetry = time.Second
	lastRetry  = 10 * time.Second
)

// Config sets up a File.
type Config struct {
	Path  string
	Store *kv.Store
	// Origin returns what to save about the cluster of the store. It may be nil.
	Origin func() []byte
	// Loading reports whether the agent fetches the entries of its cluster before it is ready. Run waits
	// for the end of that, unless a client waits. It may be nil.
	Loading func() bool
	Log     hclog.Logger
}

// File is the file of a store. It is created with the first entry. Safe for concurrent use.
type File struct {
	keepOrigin      atomic.Bool
	cfg             Config
	watcher         *kv.Watcher // of Run
	hasAllChecksums atomic.Bool // all entries in the file have checksums

	writing      sync.Mutex
	meta         meta // as saved
	storms       stormDetector
	held         bool // between Hold and Release, nothing is saved
	needsRewrite bool // after Release, the next save replaces the file in one step

	checkpointing      sync.Mutex // after writing, before mu
	unsavedCheckpoints checkpointChanges

	replacing sync.RWMutex // after checkpointing; keeps users away while the file is replaced

	mu      sync.Mutex
	db      *bbolt.DB     // nil until there is an entry, and after damage
	handle  *os.File      // of db
	saved   uint64        // number of changes in the file
	err     error         // why the latest changes are not in the file
	written chan struct{} // closed and replaced after each attempt to write
	closed  bool
	lost    bool  // the file was set aside, so all entries are unsaved
	renamed bool  // a damaged file was set aside in this run
	broken  error // the new file is damaged too, or the old one cannot be renamed; it ends all saves

	hurry chan struct{} // capacity 1: a client waits for the next write
}

// Open loads the file into the empty store. A damaged file is renamed and reported in the log,
// after loading what can be read. Open fails if another agent uses the file, if it has a newer
// format, or if it cannot be read at all.
func Open(cfg Config) (*File, error) {
	f := &File{
		cfg:                cfg,
		watcher:            cfg.Store.Watch(""),
		unsavedCheckpoints: checkpointChanges{},
		written:            make(chan struct{}),
		hurry:              make(chan struct{}, 1),
	}
	f.hasAllChecksums.Store(true)
	_ = os.Remove(f.nextPath()) // of a rewrite that was interrupted
	if _, err := os.Stat(cfg.Path); errors.Is(err, fs.ErrNotExist) {
		cfg.Store.TakeUnsaved() // the first call makes the store track its changes
		return f, nil
	}

	db, current, err := f.openAndLoad()
	cfg.Store.TakeUnsaved() // the first call makes the store track its changes

	// After damage, or if an earlier version wrote the file, all entries must be saved again.
	saveAll := err != nil || !current
	cfg.Store.ReturnUnsaved(cfg.Store.TakeUnsaved(), saveAll)
	if err != nil {
		if err := f.recoverFromLoad(db, err); err != nil {
			return nil, err
		}
		return f, nil
	}

	f.hasAllChecksums.Store(current)
	f.meta.Presence = cfg.Store.Presence()
	return f, nil
}

// recoverFromLoad closes db, which may be nil, after the file has failed to load. If the file is
// damaged and can be renamed, it returns nil: the agent can continue with a new file.
func (f *File) recoverFromLoad(db *bbolt.DB, loadErr error) error {
	if db != nil {
		_ = guard(db.Close) // loadErr matters more
	}
	if !isDamage(loadErr) {
		return loadErr
	}
	if err := f.setAside(nil, loadErr); !errors.Is(err, errSetAside) {
		return err
	}
	return nil
}

// openAndLoad checks and opens an existing file, and loads it into the store. current is false if
// an earlier version wrote the file last. If only the loading fails, db is still open.
func (f *File) openAndLoad() (db *bbolt.DB, current bool, err error) {
	f.meta.origin, err = inspect(f.cfg.Path, f.cfg.Store)
	if err != nil {
		return nil, false, err
	}

	db, err = f.open()
	if err != nil {
		// A file of a later bbolt looks damaged, but must not be set aside.
		if formatErr := checkBoltFormat(f.cfg.Path); formatErr != nil {
			err = formatErr
		}
		return db, false, err
	}

	err = guard(func() (err error) {
		f.meta.origin, current, err = load(db, f.cfg.Store)
		return err
	})
	return db, current, err
}

// A damageError means that the content of the file is not what was written.
type damageError struct{ reason any }

func (e *damageError) Error() string { return fmt.Sprint(e.reason) }

func isDamage(err error) bool {
	_, ok := errors.AsType[*damageError](err)
	return ok ||
		errors.Is(err, berrors.ErrInvalid) ||
		errors.Is(err, berrors.ErrChecksum) ||
		errors.Is(err, berrors.ErrVersionMismatch)
}

// guard calls a function that uses the file. bbolt maps the file into memory. Damage can therefore
// cause a panic or, beyond the end of the file, a memory fault. Both become a *damageError.
func guard(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if reason := recover(); reason != nil {
			err = &damageError{reason}
		}
	}()
	return f()
}

var errClosed = errors.New("the file of entries is closed, because the agent stops")

// open returns the open file. It creates the file if there is none.
func (f *File) open() (*bbolt.DB, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return nil, errClosed
	}
	if f.db != nil || f.broken != nil {
		return f.db, f.broken
	}

	// A failure means different things for a new file and for an existing one.
	info, statErr := os.Stat(f.cfg.Path)
	existed := statErr == nil
	err := guard(func() (err error) {
		f.db, err = bbolt.Open(f.cfg.Path, 0o600, &bbolt.Options{Timeout: lockWait, OpenFile: keepHandle(&f.handle)})
		return err
	})
	if err != nil {
		_, isSystemErr := errors.AsType[*fs.PathError](err)
		switch {
		case errors.Is(err, berrors.ErrTimeout):
			err = errInUse
		case existed && !isSystemErr && info.Size() < minSize: // the file was cut off
			err = &damageError{err}
		}
		f.db = nil
		if errors.Is(statErr, fs.ErrNotExist) {
			// A new file that could not be completed, as on a full disk, would later look damaged.
			_ = os.Remove(f.cfg.Path)
		}
		return nil, fmt.Errorf("cannot open the file of entries %s: %w", f.cfg.Path, err)
	}
	if existed {
		return f.db, nil
	}

	// The name of a new file must be on the disk, too.
	if err := safefile.SyncDir(f.cfg.Path); err != nil {
		_ = guard(f.db.Close)
		f.db = nil
		return nil, errors.Join(fmt.Errorf("cannot create the file of entries: %w", err), os.Remove(f.cfg.Path))
	}
	return f.db, nil
}

// errSetAside means that the file was damaged and has been renamed.
var errSetAside = errors.New("the file was damaged")

// DamagedPath returns the name that a damaged file gets.
func (f *File) DamagedPath() string { return f.cfg.Path + ".damaged" }

// Origin returns what Config.Origin has returned for the latest save.
func (f *File) Origin() []byte {
	f.writing.Lock()
	defer f.writing.Unlock()
	return f.meta.origin
}

// setAside renames the damaged file. The next write creates a new one with all entries. This happens
// only once until the agent restarts: if the new file fails too, the cause is elsewhere. Also, a
// damaged database cannot be closed safely, so each one would stay in memory.
//
// damaged is the database in which the caller has found the damage, or nil during Open. The result
// is errSetAside if saving can continue with a new file.
func (f *File) setAside(damaged *bbolt.DB, damage error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if damaged != nil && damaged != f.db { // another goroutine has found the damage first
		return cmp.Or(f.broken, errSetAside)
	}

	// Windows renames no open file. Close only the handle: after a panic, db.Close can wait forever.
	if f.handle != nil {
		_ = f.handle.Close()
	}
	f.db = nil
	f.handle = nil
	f.lost = true

	if f.renamed {
		f.broken = fmt.Errorf("the new file of entries has failed, too (%w); check the disk, and restart the agent", damage)
		return f.broken
	}
	aside := f.DamagedPath()
	if err := safefile.Rename(f.cfg.Path, aside); err != nil {
		f.broken = fmt.Errorf("the file is damaged (%w) and cannot be renamed; delete it, and restart the agent: %w",
			damage, err)
		return f.broken
	}
	f.renamed = true
	f.cfg.Log.Error("the file of entries was damaged; entries that are missing now are fetched from other members",
		"damage", damage, "renamed to", aside, "entries read", f.cfg.Store.Stats().Entries)
	return errSetAside
}

// Run writes changes until ctx ends. Then it writes the rest and closes the file.
func (f *File) Run(ctx context.Context) {
	retry := firstRetry
	for ctx.Err() == nil { // Wait ignores ctx while changes are unsaved
		if err := f.watcher.Wait(ctx); err != nil {
			break
		}
		f.collect(ctx)
		if position, err := f.write(regularSave); err == nil {
			f.watcher.Continue(position)
			retry = firstRetry
			continue
		}

		select {
		case <-time.After(retry):
		case <-ctx.Done():
		}
		retry = min(2*retry, lastRetry)
	}

	_, _ = f.write(finalSave) // reports its error
	f.mu.Lock()
	defer f.mu.Unlock()
	f.closed = true
	if f.db != nil {
		if err := guard(f.db.Close); err != nil {
			f.cfg.Log.Warn("cannot close the file of entries", "err", err)
		}
		f.db = nil
	}
}

// KeepOrigin makes the next change of the origin create the file, even if there is no entry.
func (f *File) KeepOrigin() { f.keepOrigin.Store(true) }

// Save writes what has changed without a change of an entry: forgotten tombstones, the presence, the
// origin and unsaved checkpoints. Err reports a failure.
func (f *File) Save() { _, _ = f.write(regularSave) }

// Values for the parameter final of write and writeEntries.
const (
	regularSave = false
	finalSave   = true // the last one before the file is closed
)

// writeEntries tries once to save all changes. position is the value of Store.Changes that the save
// covers. final is true for the last save before the file is closed, which writes the metadata even
// if it has hardly changed. During a Hold, it saves nothing. The caller holds writing.
func (f *File) writeEntries(final bool) (position uint64, err error) {
	if f.held {
		return f.cfg.Store.Changes(), nil
	}
	if err := f.checkName(); err != nil {
		return 0, err
	}

	store := f.cfg.Store
	m := meta{Presence: f.cfg.Store.Presence()}
	if f.cfg.Origin != nil {
		m.origin = f.cfg.Origin() // read first, so that the saved entries are never older than it
	}

	// If a damaged file was set aside, the new one needs all entries.
	f.mu.Lock()
	lost := f.lost
	failed := f.err != nil
	f.lost = false
	f.mu.Unlock()
	if lost {
		const allEntries = true
		store.ReturnUnsaved(store.TakeUnsaved(), allEntries)
	}

	u := store.TakeUnsaved()
	f.storms.observe(time.Now(), u.Urgency, len(u.Keys))

	// After a reset of the store or the end of a Hold, all changes must reach the file in one step.
	replaceFile := u.Reset || f.needsRewrite
	hasChanges := len(u.Keys) > 0 || replaceFile || f.meta.outdated(m)
	if !hasChanges && !failed && !final {
		return u.Position, nil
	}

	if replaceFile {
		err = f.rewrite(u, m)
	} else {
		// Metadata alone creates no file, unless keepOrigin asks for that.
		create := len(u.Keys) > 0 || f.keepOrigin.Load()
		err = f.withDB(func(db *bbolt.DB) error { return f.save(db, &u, m) }, create)
	}
	if err != nil {
		store.ReturnUnsaved(u, false) // only the keys that remain in u are unsaved
		return 0, err
	}
	f.meta = m
	f.needsRewrite = false
	return u.Position, nil
}

// checkName returns an error if the path no longer leads to the open file. The agent does not write a
// new one, because an operator may have put a backup there.
func (f *File) checkName() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.db == nil {
		return nil
	}

	open, err := f.handle.Stat()
	if err != nil {
		return err
	}
	named, err := os.Stat(f.cfg.Path)
	replaced := err == nil && !os.SameFile(open, named)
	if replaced || errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%s was deleted or replaced while the agent runs; restart the agent, "+
			"after '%s' if no other member has its entries", f.cfg.Path,
			suggest.Command("gossip kv export"))
	}
	return err
}

// write saves all changes. It also retries unsaved checkpoints, which record the entries that
// handlers have handled. It reports the result to Flush, and logs when saves begin or cease to
// fail. final is true for the last save. position is the value of Store.Changes that the save
// covers.
func (f *File) write(final bool) (position uint64, err error) {
	f.writing.Lock()
	defer f.writing.Unlock()

	position, err = f.writeOnce(final)
	for errors.Is(err, errSetAside) { // the file was damaged, so write a new one at once
		position, err = f.writeOnce(final)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	switch {
	case err != nil && f.err == nil:
		f.cfg.Log.Error("cannot save entries; they are kept in memory, and saving is repeated", "err", err)
	case err == nil && f.err != nil:
		f.cfg.Log.Info("all entries are saved again")
	}
	f.err = err
	if err == nil && !f.held {
		f.saved = position
	}
	close(f.written)
	f.written = make(chan struct{})
	return position, err
}

// writeOnce tries once to save all changes, and then the unsaved checkpoints. A failure of the
// checkpoints counts only if the file was set aside as damaged; the handlers have logged the other
// failures. The caller holds writing.
func (f *File) writeOnce(final bool) (position uint64, err error) {
	position, err = f.writeEntries(final)
	if err != nil {
		return position, err
	}
	if err := f.retryCheckpoints(); errors.Is(err, errSetAside) {
		return position, err
	}
	return position, nil
}

// Values for the parameter create of withDB.
const (
	createIfNoFile = true
	skipIfNoFile   = false
)

// withDB calls a function with the open file. If there is no file, it creates one if create is
// true, and otherwise does nothing. If the function finds damage, the file is set aside.
func (f *File) withDB(change func(*bbolt.DB) error, create bool) error {
	f.replacing.RLock()
	defer f.replacing.RUnlock()
	f.mu.Lock()
	noFile := !f.closed && f.db == nil && f.broken == nil
	f.mu.Unlock()
	if noFile && !create {
		return nil
	}

	db, err := f.open()
	if err != nil {
		return err
	}
	err = guard(func() error { return change(db) })
	if isDamage(err) {
		return f.setAside(db, err)
	}
	return err
}

// Err returns why the latest changes are not in the file, or nil.
func (f *File) Err() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

// Flush waits until all present entries are in the file. It returns the error of the latest attempt
// if that failed.
func (f *File) Flush(ctx context.Context) error {
	wanted := f.cfg.Store.Changes()
	for {
		f.mu.Lock()
		saved := f.saved
		err := f.err
		written := f.written
		f.mu.Unlock()
		if saved >= wanted || err != nil {
			return err
		}

		// Ask Run to save without its delay, and wait for its next attempt.
		select {
		case f.hurry <- struct{}{}:
		default: // it has been asked already
		}
		select {
		case <-written:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
