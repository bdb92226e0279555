package kv

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestHistoryJoinsMemoryAndFile(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	onlySaved := valueAt(start.Add(-time.Hour), "k", "0").seal()
	alsoSaved := put(t, s, start, "k", "1")
	put(t, s, start, "other", "x")
	put(t, s, start, "other", "y")
	put(t, s, start, "k", "2")
	remove(t, s, start, "k")
	put(t, s, start, "k", "3")

	if got, want := valuesOf(s.History("k", onlySaved, alsoSaved)), "3 2 1 0"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := s.History("missing"); len(got) > 0 {
		t.Errorf("a missing key has the history %v", got)
	}
}

func TestHistoryHasTenEarlierValues(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	for i := range 15 {
		put(t, s, start, "k", fmt.Sprint(i))
	}
	if got, want := valuesOf(s.History("k")), "14 13 12 11 10 9 8 7 6 5 4"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A replaced token must not stay readable.
func TestReservedKeysHaveNoHistory(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	putReserved(t, s, start, TokenPrefix+"admin", "old")
	putReserved(t, s, start, TokenPrefix+"admin", "new")
	if got := valuesOf(s.History(TokenPrefix + "admin")); got != "new" {
		t.Errorf("got %q, want only the present value", got)
	}
}

func TestHistoryInMemoryDropsTheOldestValues(t *testing.T) {
	t.Parallel()
	for size, kept := range map[int]int{0: 1024, 512<<10 - Size("k", nil): 8} {
		s, value := newStore("a"), make([]byte, size)
		var written []*Entry
		for range kept + 3 {
			entries, err := s.Write(start, Write{Key: "k", Value: value})
			if err != nil {
				t.Fatal(err)
			}
			written = append(written, entries...)
		}

		if got := s.history.entries; !slices.Equal(got, written[2:kept+2]) {
			t.Errorf("values of %d bytes: %d are kept, want the latest %d", size, len(got), kept)
		}
	}
}
