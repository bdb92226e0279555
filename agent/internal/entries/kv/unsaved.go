package kv

import (
	"maps"
	"slices"
)

// KeptVersions is the number of earlier values of a key that the file keeps.
const KeptVersions = 10

// Unsaved are the changes that the file lacks. The cost of a save is proportional to them.
type Unsaved struct {
	// Keys have changed, or are gone. Each has its earlier values, oldest first.
	Keys map[string][]*Entry
	// Reset means that the file has the entries and the history of another store.
	Reset bool
	// Position is the number of changes up to here; see Store.Changes.
	Position uint64

	bytes int // of the earlier values
}

// OnlyReserved reports whether no entry of a user has changed.
func (u *Unsaved) OnlyReserved() bool {
	for key := range u.Keys {
		if !Reserved(key) {
			return false
		}
	}
	return true
}

// OnlyInstancesUnsaved reports whether all changes that the file lacks are of the pace InRounds.
func (s *Store) OnlyInstancesUnsaved() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for key := range s.unsaved.Keys {
		if KindOf(key).Pace != InRounds {
			return false
		}
	}
	return !s.unsaved.Reset
}

// touch notes that a key has changed. It does nothing in a store without a file, where Keys is nil.
func (u *Unsaved) touch(key string) {
	if _, known := u.Keys[key]; !known && u.Keys != nil {
		u.Keys[key] = nil
	}
}

// keep adds an earlier value. The limit in bytes matters while the disk is full.
func (u *Unsaved) keep(e *Entry, limit int) {
	if u.Keys == nil || u.bytes > limit {
		return
	}
	list := append(u.Keys[e.Key], e)
	u.bytes += e.size()
	if len(list) > KeptVersions {
		u.bytes -= list[0].size()
		list = slices.Delete(list, 0, 1)
	}
	u.Keys[e.Key] = list
}

func (u *Unsaved) reset() {
	for key := range maps.Keys(u.Keys) {
		u.Keys[key] = nil
	}
	u.Reset = true
	u.bytes = 0
}

// TakeUnsaved returns the changes since its last call. The first call begins to collect them.
func (s *Store) TakeUnsaved() Unsaved {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := s.unsaved
	u.Position = s.changes.next
	s.unsaved = Unsaved{Keys: map[string][]*Entry{}}
	return u
}

// ReturnUnsaved undoes TakeUnsaved after a failed save, so that the next save includes the changes u
// again. If all is true, the next save includes every entry of the store.
func (s *Store) ReturnUnsaved(u Unsaved, all bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	// Begin with the returned changes, and add those that were made since TakeUnsaved.
	newer := s.unsaved
	s.unsaved = u
	if newer.Reset { // the store was replaced in the meantime
		s.unsaved.reset()
	}
	// Each changed key comes with its earlier values, which the file keeps as history.
	for key, earlier := range newer.Keys {
		s.unsaved.touch(key)
		for _, e := range earlier {
			s.unsaved.keep(e, s.HistoryLimit())
		}
	}

	if all {
		s.each("", "", func(e *Entry) bool {
			s.unsaved.touch(e.Key)
			return true
		})
	}
}

// HistoryLimit is the size of all earlier values in the file, in bytes. It has room for the deletion
// of a full store.
func (s *Store) HistoryLimit() int { return s.cfg.Limit + s.cfg.Limit/2 }
