package view

import (
	"slices"
	"sync"
)

// suspects are the members that have not answered a probe. They are no part of a snapshot: most
// suspicions are refuted within a second, and a new revision would wake every reader.
type suspects struct {
	mu      sync.Mutex
	names   []string      // sorted; immutable
	changed chan struct{} // nil while no reader waits
}

// SetSuspects publishes the sorted names of the suspected members, which must not be modified later.
func (st *Store) SetSuspects(names []string) {
	s := &st.suspects
	s.mu.Lock()
	defer s.mu.Unlock()
	s.names = names
	if s.changed != nil {
		close(s.changed)
		s.changed = nil
	}
}

// WatchSuspects returns the sorted names of the suspected members that snap lists as alive, and a
// channel that is closed at the next call of SetSuspects.
func (st *Store) WatchSuspects(snap *Snapshot) ([]string, <-chan struct{}) {
	if st.filter != nil {
		return st.filter.source.WatchSuspects(snap)
	}

	s := &st.suspects
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.changed == nil {
		s.changed = make(chan struct{})
	}
	alive := slices.DeleteFunc(slices.Clone(s.names), func(name string) bool {
		m, listed := snap.Member(name)
		return !listed || m.Status != StatusAlive
	})
	return alive, s.changed
}
