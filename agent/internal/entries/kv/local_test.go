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
