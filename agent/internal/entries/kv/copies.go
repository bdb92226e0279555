package kv

import (
	"slices"
	"strings"
	"time"
)

// The questions of a comparison also show what another agent has of a few keys. The functions of
// this file ask only about the buckets of these keys, so the number of questions does not grow with
// the number of keys.

// Unmatched returns the entries that another agent may lack, because their buckets differ. The store
// must have each entry, or a newer one. Unlike Lacking, it causes no work on the other agent.
func (s *Store) Unmatched(entries []*Entry, ask Ask) ([]*Entry, error) {
	differ, err := s.askBuckets(AllEntries, ask)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(entries), func(e *Entry) bool {
		_, differs := slices.BinarySearch(differ, e.bucket)
		return !differs
	}), nil
}

// Lacking returns the entries of which another agent has neither that version nor a newer one. The
// question also makes that agent fetch them. It leaves out tombstones that are old enough to be
// forgotten.
func (s *Store) Lacking(now time.Time, entries []*Entry, ask Ask) ([]*Entry, error) {
	var buckets []uint8
	for _, e := range entries {
		buckets = append(buckets, e.bucket)
	}
	theirs, _, err := s.readBuckets(buckets, ask)
	if err != nil {
		return nil, err
	}

	forgettable := s.oldest(now, expiryTolerance)
	return slices.DeleteFunc(slices.Clone(entries), func(e *Entry) bool {
		return !e.newer(theirs[e.Key]) || e.Deleted && e.Version <= forgettable
	}), nil
}

// FetchMissed gets the entries of users that another agent has, that deletions would delete, and
// that this store lacks. It passes them to merge, as Fetch does.
func (s *Store) FetchMissed(keys, prefixes []string, ask Ask, merge func([]*Entry) bool) error {
	var buckets []uint8
	wanted := map[string]bool{}
	for _, key := range keys {
		wanted[key] = true
		buckets = append(buckets, (&Entry{Key: key}).seal().bucket)
	}
	if len(prefixes) > 0 { // their keys can be in any bucket
		var err error
		if buckets, err = s.askBuckets(AllEntries, ask); err != nil {
			return err
		}
	}
	theirs, announced, err := s.readBuckets(buckets, ask)
	if err != nil {
		return err
	}

	var small, large []*Entry
	for key, e := range theirs {
		belowPrefix := slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
		switch {
		case !wanted[key] && !belowPrefix, Reserved(key), s.Has(e):
		case announced[e]:
			large = append(large, e)
		default:
			small = append(small, e)
		}
	}
	if len(small) > 0 && !merge(small) {
		return nil
	}
	return s.Fetch(large, ask, merge)
}

// readBuckets returns the entries that another agent has in some buckets, by key. Those in announced
// lack their values.
func (s *Store) readBuckets(buckets []uint8, ask Ask) (theirs map[string]*Entry, announced map[*Entry]bool, err error) {
	theirs = map[string]*Entry{}
	announced = map[*Entry]bool{}
	buckets = slices.Compact(slices.Sorted(slices.Values(buckets)))

	for len(buckets) > 0 {
		question, asked, mine := s.entriesQuestion(askEntries, AllEntries, buckets)
		raw, err := ask(question)
		if err != nil {
			return nil, nil, err
		}
		answer, err := decodeEntriesAnswer(raw)
		if err != nil || answer.done == 0 || answer.done > asked {
			return nil, nil, ErrDamaged
		}

		// The answer says nothing about the buckets after the last one that it covers.
		lastCovered := buckets[answer.done-1]
		for _, e := range mine {
			if e.bucket <= lastCovered && !answer.unknown[e.sum] {
				theirs[e.Key] = e
			}
		}
		for _, e := range answer.whole {
			theirs[e.Key] = e
		}
		for _, e := range answer.announced {
			theirs[e.Key] = e
			announced[e] = true
		}
		buckets = buckets[answer.done:]
	}
	return theirs, announced, nil
}
