package kv

import "time"

// Freeze stops the writes of users on all agents until Thaw. The freeze is an entry, and spreads
// like any other. Agents keep their own entries up to date in the meantime.
func (s *Store) Freeze(now time.Time, reason string) ([]*Entry, error) {
	return s.WriteReserved(now, Write{Key: FreezeKey, Value: []byte(reason)})
}

// Thaw allows writes again.
func (s *Store) Thaw(now time.Time) ([]*Entry, error) {
	return s.WriteReserved(now, Write{Key: FreezeKey, Delete: true})
}

// Frozen returns the entry that stops writes, or nil. Its value is the reason.
func (s *Store) Frozen() *Entry {
	if e := s.Get(FreezeKey); e != nil && !e.Deleted {
		return e
	}
	return nil
}

// Repair is Write for an operator: it also works in a frozen store, and changes protected keys.
func (s *Store) Repair(now time.Time, writes ...Write) ([]*Entry, error) {
	return s.writeUser(now, writes, true)
}
