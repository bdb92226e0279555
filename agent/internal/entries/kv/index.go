package kv

// An Index is a number for a key or a prefix that rises with each change of its entries. The zero
// value is ready for Reader.Index. It is not safe for concurrent use.
//
// Normally it is the newest version, tombstones included, which is the same on all agents. But an
// entry can arrive after a newer one, an override can end, and a store can be reset. Then the number
// rises by one, or clients would ignore the change.
type Index struct {
	value Version // 0 before the first use
	sum   uint64  // of the versions of the entries that exist
	next  uint64  // position in the change log

	short   uint64 // see Content
	content uint64 // hash of the keys, values and flags
}

// Content returns a second number, as of the last call of Reader.Index. It rises only if keys, values
// or flags have changed, and has the unit of Version.Short.
func (i *Index) Content() uint64 { return i.short }

// Short returns the version in at most 14 digits, which is as many as Lua prints. Versions of one
// millisecond may become equal.
func (v Version) Short() uint64 { return max(1, uint64(v>>7)) }

// Index updates and returns the index of a key, or of all keys below a prefix. It is at least 1. The
// entries are read only if one of them may have changed since the last call.
func (s *Store) Index(i *Index, key string, prefix bool) Version {
	return s.Watch(key).index(i, prefix)
}

// index brings i up to date and returns its value. w must be a new watcher for the key of i. With
// recursive, that key is a prefix, and i covers all keys below it.
func (w *Watcher) index(i *Index, recursive bool) Version {
	s := w.store
	s.mu.RLock()
	defer s.mu.RUnlock()

	if w.mayHaveChanged(i, recursive) {
		w.recomputeIndex(i, recursive) // costly, because it reads all entries that i covers
	}

	i.next = s.changes.next
	if recursive {
		// A deletion below the prefix must count even after its tombstone is forgotten. Expired and
		// Forgot are the versions up to which that has happened.
		i.value = max(i.value, s.presence.Expired, s.presence.Forgot)
	}
	return i.value
}

// mayHaveChanged reports whether a key that i covers may have changed since the last update of i.
// It searches the store's log of changes. The caller holds the store's mu.
func (w *Watcher) mayHaveChanged(i *Index, recursive bool) bool {
	w.next = i.next
	w.behind = i.value == 0
	if w.missedChanges() {
		return true // i has never been updated, or the log does not reach back far enough
	}

	found := false
	w.read(func(e *Entry) bool {
		found = w.inIndex(e.Key, recursive)
		return !found
	})
	return found
}

// inIndex reports whether a key that begins with w.prefix counts for the index.
func (w *Watcher) inIndex(key string, recursive bool) bool {
	if key == w.prefix {
		return true
	}
	return recursive && !Hidden(w.prefix, key)
}

// recomputeIndex reads all entries that i covers. It raises i.value if their versions have changed,
// and i.short, the result of Content, if their keys, values or flags have. The caller holds the
// store's mu.
func (w *Watcher) recomputeIndex(i *Index, recursive bool) {
	newest := Version(1)
	var sum uint64     // a fingerprint of the versions
	var content uint64 // a fingerprint of the keys, values and flags
	count := func(e *Entry) bool {
		if w.inIndex(e.Key, recursive) {
			newest = max(newest, e.Version)
			if !e.Deleted {
				sum += uint64(e.Version)
				content += mix(uint64(e.content) | uint64(len(e.Value)+1)<<32)
			}
		}
		return true
	}
	if recursive {
		w.each(w.prefix, "", count)
	} else if e := w.get(w.prefix); e != nil {
		count(e)
	}

	// The index is normally the newest version. But an entry can arrive after a newer one, so the
	// index rises by at least one with each change.
	if sum != i.sum {
		i.value++
	}
	i.value = max(i.value, newest)
	i.sum = sum

	// i.short follows the same rule for changes of the content. It is 0 before the first use.
	if recursive { // a forgotten tombstone may have been below the prefix
		newest = max(newest, w.store.presence.Expired, w.store.presence.Forgot)
	}
	if content != i.content || i.short == 0 {
		i.short = max(i.short+1, newest.Short())
		i.content = content
	}
}
