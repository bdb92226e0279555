package kv

import (
	"bytes"
	"fmt"
	"time"
)

// backupWriter is the writer of a restored entry whose backup has no versions.
const backupWriter = "(backup)"

// Restore merges the entries of a backup with their versions. So if the store meets the cluster that
// the backup is from, its equal entries change nothing there, and newer ones replace them.
//
// complete is the time up to which the backup has all changes, or zero. It gives the version of an
// entry that has none. newer has the keys for which the store keeps a newer value or deletion.
func (s *Store) Restore(now, complete time.Time, saved []Entry) (added []*Entry, newer []string, err error) {
	if complete.After(now) {
		complete = now
	}

	entries := make([]*Entry, len(saved))
	for i, e := range saved {
		if e.Version == 0 {
			e.Version = max(versionAt(complete), 2) // IDs have the version 1
			e.Created = e.Version
			e.Previous = 0
			e.Writer = backupWriter
		}
		if err := checkRestored(now, &e); err != nil {
			return nil, nil, err
		}
		entries[i] = e.seal()
	}

	s.noteAbsence(complete)
	m := s.Merge(now, entries...)
	if m.Rejected > 0 {
		return m.New, nil, fmt.Errorf("%d entries do not fit into the store; raise kv_limit on all agents", m.Rejected)
	}

	for _, e := range entries {
		have := s.Get(e.Key)
		restored := have.exists() && have.Flags == e.Flags && bytes.Equal(have.Value, e.Value)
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
	case e.Version > maxVersion || e.Created > e.Version || e.Previous > e.Version || len(e.Writer) > maxWriter:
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
