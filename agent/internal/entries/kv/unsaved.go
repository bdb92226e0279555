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
	// Urgency is that of the most urgent change.
	Urgency Urgency

	bytes int // of the earlier values
}

// Urgency says how soon a change must be saved. Package kvfile has the delays.
type Urgency uint8

// The urgencies, in rising order.
const (
	UrgencyNone   Urgency = iota // nothing has changed
	UrgencyLow                   // an instance or a copy of a site from another member, which saves it itself
	UrgencyNormal                // any other entry that agents write
	UrgencyHigh                  // an entry of a user
)

// urgencyOf returns the urgency of adding or removing an entry.
func (s *Store) urgencyOf(e *Entry) Urgency {
	switch {
	case s.isOthersInstance(e):
		return UrgencyLow
	case Reserved(e.Key):
		return UrgencyNormal
	}
	return UrgencyHigh
}

// isOthersInstance reports whether another member has written an entry, and would write it again: one
// of its instances, a part of its copy of a site, or the tombstone of either.
func (s *Store) isOthersInstance(e *Entry) bool {
	return KindOf(e.Key).Renewed && e.Writer != s.cfg.Writer
}

// UnsavedUrgency returns the urgency of the changes that the file lacks.
func (s *Store) UnsavedUrgency() Urgency {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.unsaved.Urgency
}

// An urgencyWaiter is the latest call of WhenUnsaved. It is zero once its channel is closed.
type urgencyWaiter struct {
	atLeast Urgency
	reached chan struct{}
}

// WhenUnsaved returns a channel that is closed as soon as the file lacks a change of at least this
// urgency. A store has one file, so each call abandons the channel of the previous one.
func (s *Store) WhenUnsaved(atLeast Urgency) <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	reached := make(chan struct{})
	s.saver = urgencyWaiter{atLeast, reached}
	s.raiseUrgency(s.unsaved.Urgency) // there may be such a change already
	return reached
}

// raiseUrgency notes an unsaved change, and wakes the caller of WhenUnsaved. The caller holds mu.
func (s *Store) raiseUrgency(to Urgency) {
	s.unsaved.Urgency = max(s.unsaved.Urgency, to)
	if s.saver.reached != nil && s.unsaved.Urgency >= s.saver.atLeast {
		close(s.saver.reached)
		s.saver = urgencyWaiter{}
	}
}

// noteUnsaved notes that an entry was added or removed. The caller holds mu.
func (s *Store) noteUnsaved(e *Entry) {
	s.unsaved.touch(e.Key)
	s.raiseUrgency(s.urgencyOf(e))
}

// OnlyInstancesUnsaved reports whether all changes that the file lacks are instances, or copies of sites.
func (s *Store) OnlyInstancesUnsaved() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	for key := range s.unsaved.Keys {
		if !KindOf(key).Renewed {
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
	s.raiseUrgency(newer.Urgency)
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
			s.noteUnsaved(e)
			return true
		})
	}
}

// HistoryLimit is the size of all earlier values in the file, in bytes. It has room for the deletion
// of a full store.
func (s *Store) HistoryLimit() int { return s.cfg.Limit + s.cfg.Limit/2 }
