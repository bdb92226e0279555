package kv

import (
	"cmp"
	"context"
	"strings"
)

// A changeLog is a ring of the latest changes for watchers. A slow watcher delays neither the store
// nor others.
type changeLog struct {
	ring    []change // grows up to logSize
	next    uint64   // number of the next change
	first   uint64   // watchers before this number get all entries again
	waiters waiters
}

// A change names a key and its new version. It keeps the entry only for a tombstone, which the
// store may forget before a watcher reads it. Other entries would keep overwritten values in
// memory.
type change struct {
	key     string
	version Version
	tomb    *Entry
}

// logSize is the number of changes by which a watcher may be behind. Beyond it, the watcher gets
// all entries again.
const logSize = 4096

func (l *changeLog) add(e *Entry) {
	c := change{key: e.Key, version: e.Version}
	if e.Deleted {
		c.tomb = e
	}
	if len(l.ring) < logSize {
		l.ring = append(l.ring, c)
	} else {
		l.ring[l.next%logSize] = c
	}
	l.waiters.wake(e.Key, l.next)
	l.next++
}

// skip reports that any entry may have changed.
func (l *changeLog) skip() {
	l.waiters.wakeAll(l.next)
	l.add(absent(""))
	l.first = l.next
}

// A Watcher follows the entries whose keys begin with a prefix. It is not safe for concurrent use.
type Watcher struct {
	// MaxBytes limits the size of the changes that Next returns at a time, except for all entries;
	// 0 means no limit.
	MaxBytes int
	// Skip selects the keys whose changes are left out, except among all entries. It may be nil.
	Skip func(key string) bool

	store  *Store
	get    func(key string) *Entry
	each   func(prefix, after string, f func(*Entry) bool)
	prefix string
	next   uint64 // number of the first unread change
	behind bool   // the next read returns all entries
}

// Watch returns a watcher. Its first Next returns all entries. It need not be closed.
func (s *Store) Watch(prefix string) *Watcher {
	return &Watcher{store: s, get: s.get, each: s.each, prefix: prefix, behind: true}
}

// Changes returns the number of changes since the start.
func (s *Store) Changes() uint64 {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.changes.next
}

// Position returns the number of changes up to which the watcher has read.
func (w *Watcher) Position() uint64 { return w.next }

// Continue lets Next return the changes after a position.
func (w *Watcher) Continue(position uint64) {
	w.next = position
	w.behind = false
}

// Next waits for changes and returns them, tombstones included, the newest version of each key
// once. If all is true, the changes are all entries, and keys that are not among them do not exist:
// at the start, and when the watcher was too slow. The error is that of ctx.
func (w *Watcher) Next(ctx context.Context) (changes []*Entry, all bool, err error) {
	for {
		if err := ctx.Err(); err != nil {
			return nil, false, err
		}
		changes, all := w.Poll()
		if len(changes) > 0 || all {
			return changes, all, nil
		}
		_ = w.Wait(ctx) // its error is returned above
	}
}

// Wait waits until there may be changes that Poll has not read. It skips those of other prefixes, so
// they neither wake the watcher nor let it fall behind. The error is that of ctx.
func (w *Watcher) Wait(ctx context.Context) error {
	waiter := w.enlist()
	if waiter == nil {
		return nil // there are changes already
	}

	select {
	case <-waiter.woken:
		w.next = waiter.position
		return nil
	case <-ctx.Done(): // continues below
	}

	// ctx has ended. Skip the changes that were made during the wait, as they were for other prefixes.
	// But a change of this prefix may have come at the same moment; then continue with that change.
	log := &w.store.changes
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
	w.next = log.next
	if woken := log.waiters.leave(w.prefix, waiter); woken {
		w.next = waiter.position
	}
	return ctx.Err()
}

// enlist returns what to wait for, or nil if there are changes already.
func (w *Watcher) enlist() *waiter {
	log := &w.store.changes
	w.store.mu.Lock()
	defer w.store.mu.Unlock()
	if w.missedChanges() {
		return nil
	}
	for ; w.next < log.next; w.next++ {
		if strings.HasPrefix(log.ring[w.next%logSize].key, w.prefix) {
			return nil
		}
	}
	return log.waiters.join(w.prefix)
}

// Poll returns the unread changes, up to about MaxBytes, without waiting. At the start, and when
// the watcher was too slow, it returns all entries instead, and all is true.
func (w *Watcher) Poll() (changes []*Entry, all bool) {
	s := w.store
	s.mu.RLock()
	defer s.mu.RUnlock()

	if w.missedChanges() {
		w.behind = false
		w.next = s.changes.next
		w.each(w.prefix, "", func(e *Entry) bool {
			changes = append(changes, e)
			return true
		})
		return changes, true
	}

	size := 0
	w.read(func(e *Entry) bool {
		size += e.size()
		if w.MaxBytes > 0 && size > w.MaxBytes && len(changes) > 0 {
			return false
		}
		changes = append(changes, e)
		return true
	})
	return changes, false
}

// missedChanges reports whether the log lacks changes that the watcher has not read. The caller
// holds the store's mu.
func (w *Watcher) missedChanges() bool {
	log := &w.store.changes
	return w.behind || w.next < log.first || log.next-w.next > uint64(len(log.ring))
}

// read passes the unread changes to f. It stops before the first one that f rejects. The caller
// holds the store's mu.
func (w *Watcher) read(f func(*Entry) bool) {
	for log := &w.store.changes; w.next < log.next; w.next++ {
		c := log.ring[w.next%logSize]
		if !strings.HasPrefix(c.key, w.prefix) {
			continue
		}
		if w.Skip != nil && w.Skip(c.key) {
			continue
		}

		e := cmp.Or(w.get(c.key), c.tomb)
		if e == nil || e.Version != c.version {
			continue // with another version, a newer change follows
		}
		if !f(e) {
			return
		}
	}
}
