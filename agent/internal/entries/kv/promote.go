package kv

import (
	"errors"
	"fmt"
	"time"
)

// Promote stores an entry of a user under a version that was reserved earlier. All agents that promote
// the same entry store the same one. It returns nothing if the store has a newer version.
func (s *Store) Promote(now time.Time, e Entry) ([]*Entry, error) {
	// Agents take an old entry that others lack for a deleted one.
	if now.Sub(e.Version.Time()) > s.cfg.TombstoneTTL/2 {
		return nil, errors.New("the candidate is older than half of kv_tombstone_ttl; abort the rollout and start it again")
	}
	if err := s.Admits(now, Write{Key: e.Key, Value: e.Value}); err != nil {
		return nil, err
	}
	return s.Merge(now, e.seal()).New, nil
}

// Admits returns the error that Write would return if the key were not protected. It changes nothing.
func (s *Store) Admits(now time.Time, w Write) error {
	if err := checkUserKey(w.Key); err != nil {
		return err
	}
	if len(w.Value) > MaxValue {
		return fmt.Errorf("%q: %w", w.Key, ErrValueSize)
	}
	if s.Frozen() != nil {
		return ErrFrozen
	}

	s.mu.RLock()
	defer s.mu.RUnlock()
	need := s.need(now, s.get(w.Key), &Entry{Key: w.Key, Value: w.Value})
	if need > s.free() && need > s.room(now, need) {
		return s.fullError(now, need)
	}
	return nil
}
