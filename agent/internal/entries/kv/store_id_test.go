package kv

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"
)

func wantIDs(t *testing.T, s *Store, want ...ID) {
	t.Helper()
	if got := s.IDs(); !slices.Equal(got, want) {
		t.Errorf("got the IDs %v, want %v", got, want)
	}
}

func wantKeys(t *testing.T, s *Store, want string) {
	t.Helper()
	if got := storedKeys(s); got != want {
		t.Errorf("%s has the keys %q, want %q", s.cfg.Writer, got, want)
	}
}

func TestTentativeIDIsStoredWithTheFirstEntryOfAnOperator(t *testing.T) {
	t.Parallel()
	id := ID{Name: "own", Birth: "settings"}
	for _, tt := range []struct {
		entry *Entry
		keys  string
		ids   []ID
		blank bool
	}{
		{valueAt(start, "k", ""), "_cluster/own k", []ID{id}, false},
		{tombstoneAt(start, "k"), "_cluster/own -k", []ID{id}, false},
		{valueAt(start, "_token/a", ""), "_cluster/own _token/a", []ID{id}, false},
		{valueAt(start, "_service/b/web", ""), "_service/b/web", []ID{id}, true},
		{valueAt(start, "_cluster/other", ""), "_cluster/other", []ID{{Name: "other"}}, true},
	} {
		s := newStore("a")
		wantIDs(t, s)
		s.SetID(id)
		s.Merge(start, tt.entry)

		wantKeys(t, s, tt.keys)
		wantIDs(t, s, tt.ids...)
		if s.Blank() != tt.blank || (s.LastWrite() == 0) != tt.blank {
			t.Errorf("%s: blank: %t, last write: %d", tt.entry.Key, s.Blank(), s.LastWrite())
		}
	}
}

func TestChangesOfIDs(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	for _, step := range []struct {
		change    func()
		ids, keys string
	}{
		{func() { s.AddID() }, "[]", ""},
		{func() { s.SetID(ID{Name: "b"}) }, "[{b }]", ""},
		{func() { s.AddID(ID{"a", "first"}) }, "[{a first} {b }]", "_cluster/a _cluster/b"},
		{func() { s.AddID(ID{"a", "second"}) }, "[{a first} {b }]", "_cluster/a _cluster/b"},
		{func() { s.ReplaceID(ID{Name: "c"}) }, "[{c }]", "_cluster/c"},
		{func() { s.SetID(ID{Name: "d"}) }, "[{d }]", ""},

		// An ID from another agent ends the tentative one.
		{func() { s.Merge(start, ID{Name: "e"}.entry()) }, "[{e }]", "_cluster/e"},
		{func() { s.AddID() }, "[{e }]", "_cluster/e"},
		{func() { put(t, s, start, "k", "") }, "[{e }]", "_cluster/e k"},
	} {
		step.change()
		if ids := fmt.Sprint(s.IDs()); ids != step.ids || storedKeys(s) != step.keys {
			t.Fatalf("got %s and %q, want %s and %q", ids, storedKeys(s), step.ids, step.keys)
		}
	}
}

func TestLastWriteIsTheNewestOfOperators(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	s.Merge(start,
		tombstoneAt(start, "deleted"),
		valueAt(start.Add(-time.Hour), "older", ""),
		valueAt(start.Add(time.Hour), "_service/b/web", ""))
	if got := s.LastWrite(); got != versionAt(start) {
		t.Errorf("got %d, want the version of the deletion", got)
	}
}

func TestScratchHasOnlyThePublicEntries(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	s.Load(valueAt(start, "k", ""), valueAt(start, "_token/a", ""), valueAt(start, "_service/b/web", ""))

	scratch := s.Scratch(start)
	wantKeys(t, scratch, "_service/b/web")
	if got := scratch.Presence(); got != (Presence{Since: start}) || !reflect.DeepEqual(scratch.cfg, s.cfg) {
		t.Errorf("got %+v and %+v, want a new store with the same limits", got, scratch.cfg)
	}
}

func TestReplaceLeavesNothingOfTheOldStore(t *testing.T) {
	t.Parallel()
	s := tracked(1 << 20)
	s.AddID(ID{Name: "old"})
	put(t, s, start, "k", "old 1")
	put(t, s, start, "k", "old 2")
	put(t, s, start.Add(time.Hour), "only old", "")
	putReserved(t, s, start, "_token/old", "")
	putReserved(t, s, start, "_service/a/web", "")
	s.SetPresence(Presence{Since: start, Forgot: 9, Expired: 9})
	s.peerPresence = peerPresence{at: start}
	watcher := s.Watch("k")
	watcher.Poll()

	other := newStore("b")
	other.Load(valueAt(start, "k", "new"), tombstoneAt(start, "gone"), valueAt(start, "_service/b/web", ""))
	other.SetPresence(Presence{Since: start.Add(-day), Forgot: 5, Expired: 5})
	s.Replace(other, ID{Name: "new"})

	wantKeys(t, s, "_cluster/new _service/a/web -gone k")
	if got := valuesOf(s.History("k")); got != "new" || s.LastWrite() != versionAt(start) {
		t.Errorf("got the history %q and the last write %d", got, s.LastWrite())
	}
	// The public entries stay, so their tombstones stay expired.
	want := Presence{Since: start.Add(-day), Forgot: 5, Expired: 9}
	if got := s.Presence(); got != want || s.peerPresence != (peerPresence{}) {
		t.Errorf("got %+v and the report %+v, want %+v and none", got, s.peerPresence, want)
	}
	if changes, all := watcher.Poll(); !all || valuesOf(changes) != "new" {
		t.Errorf("a watcher got %q, all: %t", valuesOf(changes), all)
	}
	if u := s.TakeUnsaved(); !u.Reset || len(u.Keys["k"]) > 0 {
		t.Errorf("the file would keep the old history: %+v", u)
	}
}

func TestReplaceTakesTheIDAndTheExpiryOfTheOtherStore(t *testing.T) {
	t.Parallel()
	s, other := newStore("a"), newStore("b")
	other.AddID(ID{Name: "other"})
	other.SetPresence(Presence{Expired: 9})

	s.Replace(other, ID{Name: "unused"})
	wantIDs(t, s, ID{Name: "other"})
	if got := s.Presence().Expired; got != 9 {
		t.Errorf("tombstones have expired up to %d, want 9", got)
	}
}

func TestForgetOthersRemovesOnlyTheirPublicEntries(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	putReserved(t, s, start, "_service/a/web", "")
	for _, key := range []string{"_service/b/web", "_site/us/b", "_balancer/b", "_token/b", "k"} {
		s.Load(valueAt(start, key, ""))
	}
	watcher := s.Watch(ServicePrefix)
	watcher.Poll()

	s.ForgetOthers()
	wantKeys(t, s, "_service/a/web _token/b k")
	if changes, all := watcher.Poll(); !all || keysOf(changes) != "_service/a/web" {
		t.Errorf("a watcher got %q, all: %t", keysOf(changes), all)
	}
}

func TestGainsAreTheNewerEntriesOfOperators(t *testing.T) {
	t.Parallel()
	s, other := newStore("a"), newStore("b")
	for _, key := range []string{"deleted", "equal", "newer", "older"} {
		s.Load(valueAt(start, key, ""))
	}
	later := start.Add(time.Hour)
	other.AddID(ID{Name: "other"})
	other.Load(
		tombstoneAt(later, "deleted"), valueAt(start, "equal", ""), valueAt(later, "newer", ""),
		valueAt(start.Add(-time.Hour), "older", ""), valueAt(start, "new", ""),
		valueAt(start, "_token/b", ""), valueAt(start, "_service/b/web", ""))

	if got, want := keysOf(s.Gains(other)), "_token/b -deleted new newer"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSharesVersion(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		key   string
		other Entry
		want  bool
	}{
		"the same creation":   {"k", Entry{Key: "k", Created: 10, Previous: 40, Version: 50}, true},
		"its successor":       {"k", Entry{Key: "k", Created: 50, Previous: 30, Version: 50}, true},
		"its predecessor":     {"k", Entry{Key: "k", Created: 5, Previous: 15, Version: 20}, true},
		"created separately":  {"k", Entry{Key: "k", Created: 11, Previous: 21, Version: 31}, false},
		"another key":         {"k", Entry{Key: "x", Created: 10, Previous: 20, Version: 30}, false},
		"only an ID":          {"_cluster/1", Entry{Key: "_cluster/1", Created: 10, Version: 30}, false},
		"only a public entry": {"_site/us", Entry{Key: "_site/us", Created: 10, Version: 30}, false},
	} {
		s, other := newStore("a"), newStore("b")
		s.Load(&Entry{Key: tt.key, Created: 10, Previous: 20, Version: 30})
		other.Load(&tt.other)
		if got := s.SharesVersion(other); got != tt.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
