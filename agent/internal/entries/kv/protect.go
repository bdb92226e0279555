package kv

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/x/suggest"
)

// ProtectPrefix and a key are the mark of a key that only Promote and Repair may change. The mark is an
// entry of its own, so it does not depend on the value.

// maxMarks keeps the marks from taking the room of services, and their list within one response.
const maxMarks = 5000

// ProtectedError means that writes would change protected keys.
type ProtectedError struct{ Keys []string }

func (e *ProtectedError) Error() string { return fmt.Sprintf("protected keys: %q", e.Keys) }

// CheckProtectable returns why a key cannot be protected: an error that wraps ErrKey.
func CheckProtectable(key string) error {
	switch {
	case Internal(key):
		return fmt.Errorf("%w %q: keys that begin with %s cannot be rolled out or protected", ErrKey, key, reserved)
	case len(ProtectPrefix)+len(key) > MaxKey:
		return fmt.Errorf("%w %.32q...: it has %d bytes, and the limit for a protected key is %d",
			ErrKey, key, len(key), MaxKey-len(ProtectPrefix))
	}
	return CheckKey(key)
}

// Protect sets or removes the mark of a key. It returns no entry if the mark is as requested. It
// changes no value, so it also works in a frozen store.
func (s *Store) Protect(now time.Time, key string, protected bool) ([]*Entry, error) {
	if err := CheckProtectable(key); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !protected {
		return s.write(now, []Write{{Key: ProtectPrefix + key, Delete: true}})
	}
	marks, err := s.newMarks([]string{key})
	if err != nil {
		return nil, err
	}
	return s.write(now, marks)
}

// Protected reports whether a key has the mark.
func (s *Store) Protected(key string) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.protected(key)
}

func (s *Store) protected(key string) bool { return s.get(ProtectPrefix + key).exists() }

func (e *Entry) exists() bool { return e != nil && !e.Deleted }

// ProtectedKeys returns the sorted keys with the mark that begin with prefix.
func (s *Store) ProtectedKeys(prefix string) []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.protectedKeys(prefix)
}

func (s *Store) protectedKeys(prefix string) []string {
	keys := []string{}
	s.each(ProtectPrefix+prefix, "", func(e *Entry) bool {
		if !e.Deleted {
			keys = append(keys, strings.TrimPrefix(e.Key, ProtectPrefix))
		}
		return true
	})
	return keys
}

// newMarks returns the writes of the marks that keys lack.
func (s *Store) newMarks(keys []string) (marks []Write, err error) {
	for _, key := range slices.Compact(slices.Sorted(slices.Values(keys))) {
		if err := CheckProtectable(key); err != nil {
			return nil, err
		}
		if !s.protected(key) {
			marks = append(marks, Write{Key: ProtectPrefix + key})
		}
	}
	if len(marks) > 0 && len(s.protectedKeys(""))+len(marks) > maxMarks {
		return nil, fmt.Errorf("at most %d keys can be protected; remove marks with '%s'",
			maxMarks, suggest.Command("gossip kv unprotect"))
	}
	return marks, nil
}

// applyProtection applies the rules for protected keys to the writes of a user, and returns the
// writes to make. If a key is protected or is about to be, a write that would change nothing is
// left out. Without force, a change of a protected key fails all writes. A protection is itself an
// entry, called a mark. The writes that create the requested marks are added at the end.
func (s *Store) applyProtection(writes []Write, force bool) ([]Write, error) {
	var refused, marking []string
	allowed := make([]Write, 0, len(writes))
	changed := map[string]bool{} // by an earlier write of this call
	for _, w := range writes {
		protected := s.protected(w.Key)
		if w.Protect {
			marking = append(marking, w.Key)
		}

		if protected || w.Protect {
			old := s.get(w.Key)
			// The condition of a write must hold even if the write is left out.
			if err := w.check(old); err != nil {
				return nil, err
			}
			if !changed[w.Key] && !w.changes(old) {
				continue // the key already is as the write wants it
			}
		}

		if protected && !force && !changed[w.Key] { // the error names each key once
			refused = append(refused, w.Key)
		}
		allowed = append(allowed, w)
		changed[w.Key] = true
	}

	if len(refused) > 0 {
		return nil, &ProtectedError{refused}
	}
	marks, err := s.newMarks(marking)
	return append(allowed, marks...), err
}

// changes reports whether readers would see a difference after a write. old may be nil.
func (w Write) changes(old *Entry) bool {
	if w.Delete {
		return old.exists()
	}
	return !old.exists() || old.Flags != w.Flags || !bytes.Equal(old.Value, w.Value)
}
