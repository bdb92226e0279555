package kv

import "time"

// freezeKey is the entry that stops the writes of users on all agents.
const freezeKey = reserved + "freeze"

// Freeze stops the writes of users on all agents until Thaw. The store itself carries the news. Agents keep their own
// entries up to date in the meantime.
func (s *Store) Freeze(now time.Time, reason string) ([]*Entry, error) {
	return s.WriteReserved(now, Write{Key: freezeKey, Value: []byte(reason)})
}

// Thaw allows writes again.
func (s *Store) Thaw(now time.Time) ([]*Entry, error) {
	return s.WriteReserved(now, Write{Key: freezeKey, Delete: true})
}

// Frozen returns the entry that stops writes, or nil. Its value is the reason.
func (s *Store) Frozen() *Entry {
	if e := s.Get(freezeKey); e != nil && !e.Deleted {
		return e
	}
	return nil
}
