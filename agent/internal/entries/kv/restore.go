package kv

import (
	"bytes"
	"fmt"
	"time"
)

// backupWriter is the writer of a restored entry whose backup has no versions.
const backupWriter = "(backup)"

// Restore merges the entries and tombstones of a backup, and keeps their original versions. So a
// restore undoes nothing if the store later meets the cluster that the backup is from: the newer
// entries win.
//
// complete is the time up to which the backup has all changes, or zero. An entry without a version
// gets the version of that time. newer has the keys that were not restored, because the store has a
// newer value or deletion.
func (s *Store) Restore(now, complete time.Time, saved []Entry) (added []*Entry, newer []string, err error) {
	if complete.After(now) {
		complete = now
	}

	entries := make([]*Entry, len(saved))
	for i, e := range saved {
		if e.Version == 0 && !e.Deleted {
			e.Version = max(versionAt(complete), 2) // version 1 is for the IDs of stores
			e.Created = e.Version
			e.Previous = 0
			e.Writer = backupWriter
		}
		if err := checkRestored(now, &e); err != nil {
			return nil, nil, err
		}
		entries[i] = e.seal()
	}

	// A new store counts as away since the backup, so that it does not bring back keys deleted since.
	s.noteAbsence(complete)
	m := s.Merge(now, entries...)
	if m.Rejected > 0 {
		return m.New, nil, fmt.Errorf("%d entries do not fit into the store; raise kv_limit on all agents", m.Rejected)
	}

	for _, e := range entries {
		have := s.Get(e.Key)
		restored := have.exists() && have.Flags == e.Flags && bytes.Equal(have.Value, e.Value)
		if e.Deleted {
			restored = !have.exists()
		}
		if !restored {
			newer = append(newer, e.Key)
		}
	}
	return m.New, newer, nil
}

func checkRestored(now time.Time, e *Entry) error {
	switch {
	case !Imported(e.Key) && !KindOf(e.Key).Secret: // a backup also has the tokens
		return checkUserKey(e.Key)
	case len(e.Value) > MaxValue:
		return fmt.Errorf("%q: %w", e.Key, ErrValueSize)
	case e.Version == 0 || e.Version > maxVersion || e.Created > e.Version || e.Previous > e.Version || len(e.Writer) > maxWriter:
		return fmt.Errorf("%q has an invalid version or writer", e.Key)
	case e.Version > maxAcceptedVersion(now):
		return fmt.Errorf("%q was written at %s, more than a year ahead of the clock of this host; set the clock",
			e.Key, e.Version.Time().Format(time.RFC3339))
	}
	return CheckKey(e.Key)
}

// noteAbsence makes a new store count as away since its backup. Otherwise it would bring back the keys
// whose tombstones its cluster has forgotten since; see absence.go.
func (s *Store) noteAbsence(since time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !since.IsZero() && s.presence.Since.After(since) {
		s.presence.Current = since
	}
}
