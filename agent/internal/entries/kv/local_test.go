package kv

import (
	"fmt"
	"testing"
)

func TestOverride(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	put(t, s, start, "b", "stored")
	newest := put(t, s, start, "d", "stored")
	digest, w := s.Digest(), s.Local().Watch("")
	w.Poll()
	check := func(wantAll, wantChanges string) {
		t.Helper()
		var all, changed string
		s.Local().Each("", "", func(e *Entry) bool {
			all += fmt.Sprintf("%s=%s ", e.Key, s.Local().Get(e.Key).Value)
			return true
		})
		changes, _ := w.Poll()
		for _, e := range changes {
			changed += fmt.Sprintf("%s=%s ", e.Key, e.Value)
		}
		if all != wantAll || changed != wantChanges || s.Digest() != digest || content(s) != "b=stored d=stored " {
			t.Errorf("got %q, changes %q and stored %q, want %q and %q", all, changed, content(s), wantAll, wantChanges)
		}
	}
	for _, key := range []string{"a", "b", "e"} {
		s.Override(key, &Entry{Key: key, Value: []byte("new"), Version: newest.Version + 5})
	}
	check("a=new b=new d=stored e=new ", "a=new b=new e=new ")
	if s.Local().Index(new(Index), "", true) != newest.Version+5 || s.Index(new(Index), "", true) != newest.Version {
		t.Errorf("indexes: got %d and %d", s.Local().Index(new(Index), "", true), s.Index(new(Index), "", true))
	}
	s.Override("a", nil)
	s.Override("b", nil)
	check("b=stored d=stored e=new ", "a= b=stored ")
}

// Commit IDs have equal length, so only the checksum of a sealed entry shows their change.
func TestEntriesOfOtherPackagesRaiseTheIndex(t *testing.T) {
	t.Parallel()
	for name, store := range map[string]func(*Store, *Entry){
		"override": func(s *Store, e *Entry) { s.Override(e.Key, e) },
		"load":     func(s *Store, e *Entry) { s.Load(e); s.changes.add(e) },
		"merge":    func(s *Store, e *Entry) { s.Merge(start, e) },
	} {
		s := newStore("a")
		version := put(t, s, start, "release", "v1").Version
		var i Index
		for _, value := range []string{"v2", "v3", "v4"} {
			s.Local().Index(&i, "release", false)
			before := i.Content()
			version += 2
			store(s, &Entry{Key: "release", Value: []byte(value), Version: version})
			if s.Local().Index(&i, "release", false); i.Content() <= before {
				t.Errorf("%s: the index is %d before and %d with %s", name, before, i.Content(), value)
			}
		}
	}
}

func TestListWithOverrides(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	for _, key := range []string{"b/2", "b/4", "b/5"} {
		put(t, s, start, key, "s"+key[2:])
	}
	for _, key := range []string{"a/0", "b/0", "b/1", "b/4", "b/6", "b/7", "c/0"} {
		s.Override(key, valueAt(start, key, "o"+key[2:]))
	}

	// The values begin with "s" if they are stored, and with "o" if they are overrides.
	for _, tt := range []struct{ after, stopAt, want string }{
		{want: "o0 o1 s2 o4 s5 o6 o7"},
		{after: "b/4", want: "s5 o6 o7"},
		{stopAt: "b/0", want: "o0"},
		{stopAt: "b/2", want: "o0 o1 s2"},
		{stopAt: "b/4", want: "o0 o1 s2 o4"},
		{stopAt: "b/6", want: "o0 o1 s2 o4 s5 o6"},
	} {
		var got []*Entry
		s.Local().Each("b/", tt.after, func(e *Entry) bool {
			got = append(got, e)
			return e.Key != tt.stopAt
		})
		if valuesOf(got) != tt.want {
			t.Errorf("%+v: got %q", tt, valuesOf(got))
		}
	}
}

// A handler would run again for each reported change.
func TestOverrideThatChangesNothingIsNotReported(t *testing.T) {
	t.Parallel()
	s := newStore("a")
	stored := put(t, s, start, "k", "v")
	before := s.Changes()

	s.Override("missing", nil)
	s.Override("k", stored)
	s.Override("k", nil)
	if got := s.Changes() - before; got != 0 {
		t.Errorf("%d changes were reported", got)
	}
}
