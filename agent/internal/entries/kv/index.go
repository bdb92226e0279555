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

// index updates i and returns its value. If prefix is false, w.prefix is a single key. The watcher
// must be new: it only serves to read the changes since the last update of i.
func (w *Watcher) index(i *Index, prefix bool) Version {
	s := w.store
	s.mu.RLock()
	defer s.mu.RUnlock()

	w.next = i.next
	w.behind = i.value == 0
	mayHaveChanged := w.missedChanges() // at the first use, or if the log does not reach back far enough
	if !mayHaveChanged {
		w.read(func(e *Entry) bool {
			mayHaveChanged = w.inIndex(e.Key, prefix)
			return !mayHaveChanged
		})
	}
	if mayHaveChanged {
		w.recomputeIndex(i, prefix)
	}

	i.next = s.changes.next
	if prefix { // a forgotten tombstone may have been below the prefix
		i.value = max(i.value, s.presence.Expired, s.presence.Forgot)
	}
	return i.value
}

// inIndex reports whether a key that begins with w.prefix counts for the index.
func (w *Watcher) inIndex(key string, prefix bool) bool {
	if key == w.prefix {
		return true
	}
	return prefix && !Hidden(w.prefix, key)
}

// recomputeIndex reads all entries of an index, and raises its two numbers if the entries have
// changed. The caller holds the store's mu.
func (w *Watcher) recomputeIndex(i *Index, prefix bool) {
	newest := Version(1)
	var sum, content uint64
	count := func(e *Entry) bool {
		if w.inIndex(e.Key, prefix) {
			newest = max(newest, e.Version)
			if !e.Deleted {
				sum += uint64(e.Version)
				content += mix(uint64(e.content) | uint64(len(e.Value)+1)<<32)
			}
		}
		return true
	}
	if prefix {
		w.each(w.prefix, "", count)
	} else if e := w.get(w.prefix); e != nil {
		count(e)
	}

	// The index is the newest version, but it also rises after a change that brings no newer one.
	if sum != i.sum {
		i.value++
	}
	i.value = max(i.value, newest)
	i.sum = sum

	// The number for Content rises only if keys, values or flags have changed.
	if prefix { // a forgotten tombstone may have been below the prefix
		newest = max(newest, w.store.presence.Expired, w.store.presence.Forgot)
	}
	if content != i.content || i.short == 0 {
		i.short = max(i.short+1, newest.Short())
		i.content = content
	}
}
