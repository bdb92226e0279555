package kv

import (
	"fmt"
	"time"
)

// Growth returns how many bytes of Free a value of that size would take. It is negative if the entry
// shrinks. The error wraps ErrKey or ErrValueSize.
func (s *Store) Growth(now time.Time, key string, size int) (int, error) {
	if err := checkUserKey(key); err != nil {
		return 0, err
	}
	if size < 0 || size > MaxValue {
		return 0, fmt.Errorf("%q: %w", key, ErrValueSize)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	old := s.get(key)
	if old != nil && old.Deleted && old.Version <= s.oldest(now, 0) {
		old = nil // Free has counted it
	}
	return s.need(now, old, &Entry{Key: key}) + size, nil
}

// Free returns how many bytes the writes of users can still take, with the room of tombstones that may
// be forgotten. It is negative in a store above its limit.
func (s *Store) Free(now time.Time) int {
	s.mu.RLock()
	defer s.mu.RUnlock()
	_, old := s.forgettable(now, s.used[ofUsers].size)
	return s.cfg.Limit - s.used[ofUsers].size + old + s.exemptBytes(now, old)
}
