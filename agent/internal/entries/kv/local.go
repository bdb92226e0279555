package kv

import (
	"maps"
	"slices"
	"strings"
)

// Override lets the readers of Local see e in place of the stored entry of a key; nil ends that.
// Overrides are neither saved nor replicated.
func (s *Store) Override(key string, e *Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.visible(key)
	delete(s.overrides, key)
	if e != nil {
		s.overrides[key] = e.sealed()
	}

	// Report the change to watchers, if they see another entry than before.
	after := s.visible(key)
	switch {
	case after == nil && before != nil:
		s.changes.add(absent(key))
	case after != nil && (before == nil || before.Version != after.Version):
		s.changes.add(after)
	}
}

// absent is what watchers get for a key that is gone without a tombstone.
func absent(key string) *Entry { return (&Entry{Key: key, Version: 1, Deleted: true}).seal() }

// Local returns the entries with the overrides.
func (s *Store) Local() Reader { return local{s} }

type local struct{ *Store }

func (l local) Get(key string) *Entry {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.visible(key)
}

func (l local) Each(prefix, after string, f func(*Entry) bool) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	l.eachVisible(prefix, after, f)
}

func (l local) Index(i *Index, key string, prefix bool) Version { return l.Watch(key).index(i, prefix) }

func (l local) Watch(prefix string) *Watcher {
	w := l.Store.Watch(prefix)
	w.get = l.visible
	w.each = l.eachVisible
	return w
}

func (s *Store) visible(key string) *Entry {
	if e := s.overrides[key]; e != nil {
		return e
	}
	return s.get(key)
}

// eachVisible calls f for the entries below prefix whose keys sort after the key after, in order,
// until f returns false. An override is a value that only this agent sees. It takes the place of the
// stored entry of its key, if there is one. The caller holds mu.
func (s *Store) eachVisible(prefix, after string, f func(*Entry) bool) {
	// keys has the overrides that f has yet to get.
	outOfRange := func(key string) bool { return !strings.HasPrefix(key, prefix) || key <= after }
	keys := slices.Sorted(maps.Keys(s.overrides))
	keys = slices.DeleteFunc(keys, outOfRange)

	more := true // until f returns false
	s.each(prefix, after, func(e *Entry) bool {
		// First come the overrides up to e's key, and then e, unless it has an override.
		for ; more && len(keys) > 0 && keys[0] <= e.Key; keys = keys[1:] {
			more = f(s.overrides[keys[0]])
		}
		if more && s.overrides[e.Key] == nil {
			more = f(e)
		}
		return more
	})

	// These overrides come after the last stored entry.
	for ; more && len(keys) > 0; keys = keys[1:] {
		more = f(s.overrides[keys[0]])
	}
}
