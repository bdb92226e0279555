package kv

import (
	"testing"
	"time"
)

func TestWhichChangesRaiseTheIndex(t *testing.T) {
	t.Parallel()
	older, newer := start.Add(-time.Hour), start.Add(time.Hour)
	flagged := valueAt(newer, "app", "v")
	flagged.Flags = 1
	for name, tt := range map[string]struct {
		key            string
		prefix         bool
		change         *Entry
		index, content bool // whether they rise
	}{
		"another value":            {"app", false, valueAt(newer, "app", "w"), true, true},
		"other flags":              {"app", false, flagged, true, true},
		"the same value":           {"app", false, valueAt(newer, "app", "v"), true, false},
		"a deletion":               {"app", false, tombstoneAt(newer, "app"), true, true},
		"a creation":               {"new", false, valueAt(newer, "new", ""), true, true},
		"a longer key":             {"app", false, valueAt(newer, "app/x", ""), false, false},
		"a key below the prefix":   {"app", true, valueAt(newer, "app/x", ""), true, true},
		"a key that arrives late":  {"app", true, valueAt(older, "app/x", ""), true, true},
		"a deletion of nothing":    {"app", true, tombstoneAt(newer, "app/x"), true, false},
		"an old such deletion":     {"app", true, tombstoneAt(older, "app/x"), false, false},
		"another prefix":           {"app", true, valueAt(newer, "db", ""), false, false},
		"a hidden key":             {"", true, valueAt(newer, "_service/b", ""), false, false},
		"a token":                  {"_", true, valueAt(newer, "_token/b", ""), false, false},
		"an internal key, by name": {"_service/", true, valueAt(newer, "_service/b", ""), true, true},
	} {
		s := newStore("a")
		s.Load(valueAt(start, "app", "v"))
		var i Index
		index := s.Index(&i, tt.key, tt.prefix)
		content := i.Content()
		if index == 0 || content == 0 {
			t.Errorf("%s: at first, the index is %d, and that of the content %d", name, index, content)
		}

		s.Merge(start, tt.change)
		for range 2 { // reading changes nothing
			got := s.Index(&i, tt.key, tt.prefix)
			if got < index || got > index != tt.index || i.Content() > content != tt.content {
				t.Errorf("%s: from %d and %d to %d and %d", name, index, content, got, i.Content())
			}
		}
	}
}

// Clients move between agents, so the index must not depend on when an agent was asked.
func TestIndexIsTheNewestVersion(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	var followed Index
	for i, key := range []string{"app/b", "app/a", "app/c"} {
		want := put(t, s, start.Add(time.Duration(i)*time.Second), key, "").Version
		put(t, s, start, "db", "")

		var fresh Index
		for _, index := range []*Index{&followed, &fresh} {
			if got := s.Index(index, "app/", true); got != want || index.Content() != uint64(want>>7) {
				t.Errorf("%s: got %d and %d, want %d", key, got, index.Content(), want)
			}
		}
	}
}

// The index of a prefix must not fall when the tombstone of its last change is forgotten.
func TestIndexCountsForgottenTombstones(t *testing.T) {
	t.Parallel()
	written, forgotten := versionAt(start), versionAt(start.Add(time.Hour))
	for _, p := range []Presence{{Forgot: forgotten}, {Expired: forgotten}} {
		for prefix, want := range map[bool]Version{true: forgotten, false: written} {
			s := newStore("a")
			s.Load(valueAt(start, "app", ""))
			s.SetPresence(p)

			var i Index
			if got := s.Index(&i, "app", prefix); got != want || i.Content() != want.Short() {
				t.Errorf("%+v, prefix %t: got %d and %d, want %d", p, prefix, got, i.Content(), want)
			}
		}
	}
}

func TestIndexRisesIfTheStoreIsReplacedByAnOlderOne(t *testing.T) {
	t.Parallel()
	s, other := newStore("a"), newStore("b")
	put(t, s, start, "k", "new")
	put(t, other, start.Add(-day), "k", "old")
	var i Index
	index := s.Index(&i, "k", false)
	content := i.Content()

	s.Replace(other, ID{})
	if got := s.Index(&i, "k", false); got != index+1 || i.Content() != content+1 {
		t.Errorf("from %d and %d to %d and %d", index, content, got, i.Content())
	}
}

// To clients, the index 0 means "do not wait". Lua prints at most 14 digits.
func TestShortVersionHasOneToFourteenDigits(t *testing.T) {
	t.Parallel()
	if first, last := Version(1).Short(), maxVersion.Short(); first != 1 || last >= 1e14 {
		t.Errorf("got the range from %d to %d", first, last)
	}
}
