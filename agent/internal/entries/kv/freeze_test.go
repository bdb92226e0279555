package kv

import (
	"errors"
	"testing"
	"time"
)

func TestWhatAFrozenStoreAccepts(t *testing.T) {
	t.Parallel()
	write := Write{Key: "k", Value: []byte("new")}
	for name, tt := range map[string]struct {
		change func(*Store) ([]*Entry, error)
		want   error
	}{
		"a write": {func(s *Store) ([]*Entry, error) { return s.Write(start, write) }, ErrFrozen},
		"a deletion": {func(s *Store) ([]*Entry, error) {
			return s.Write(start, Write{Key: "k", Delete: true})
		}, ErrFrozen},
		"a promotion": {func(s *Store) ([]*Entry, error) {
			return s.Promote(start, *valueAt(start.Add(time.Second), "k", "new"))
		}, ErrFrozen},
		"a repair": {func(s *Store) ([]*Entry, error) { return s.Repair(start, write) }, nil},
		"a repair of a token": {func(s *Store) ([]*Entry, error) {
			return s.Repair(start, Write{Key: TokenPrefix + "admin"})
		}, ErrKey},
		"a protection": {func(s *Store) ([]*Entry, error) { return s.Protect(start, "k", true) }, nil},
		"a service": {func(s *Store) ([]*Entry, error) {
			return s.WriteReserved(start, Write{Key: ServicePrefix + "a/web"})
		}, nil},
		"an entry of another agent": {func(s *Store) ([]*Entry, error) {
			return s.Merge(start, valueAt(start.Add(time.Second), "k", "new")).New, nil
		}, nil},
	} {
		s := newStore("a")
		put(t, s, start, "k", "old")
		if _, err := s.Freeze(start, "maintenance"); err != nil {
			t.Fatal(err)
		}
		before := s.Digest()

		_, err := tt.change(s)
		if changed := s.Digest() != before; !errors.Is(err, tt.want) || changed != (err == nil) {
			t.Errorf("%s: got %v, want %v; the store has changed: %t", name, err, tt.want, changed)
		}
	}
}
