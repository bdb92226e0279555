package view

import (
	"strings"
	"testing"
)

func TestExternalNodes(t *testing.T) {
	t.Parallel()
	st := NewStore("b")
	external := func(name string) *Member { return &Member{Name: name, External: &External{Address: "x"}} }
	check := func(want string, revision uint64) {
		t.Helper()
		var got []string
		for _, m := range st.Load().Nodes() {
			if got = append(got, m.Name); m.External != nil {
				got[len(got)-1] += "*"
			}
		}
		if strings.Join(got, " ") != want || st.Load().Rev != revision {
			t.Errorf("got %v in revision %d, want %s in %d", got, st.Load().Rev, want, revision)
		}
	}
	st.SetExternal(map[string]*Member{"a": external("a"), "c": external("c"), "d": external("d")})
	check("", 0)
	before := st.Publish([]*Member{{Name: "b"}, {Name: "c"}})
	check("a* b c d*", 1)
	st.SetExternal(map[string]*Member{"a": external("a"), "unknown": nil})
	check("a* b c d*", 1)
	st.SetExternal(map[string]*Member{"a": nil})
	st.Publish([]*Member{{Name: "b"}})
	check("b c* d*", 3)
	if st.PublishNodes(before.Nodes()); len(st.Load().Members) != 2 {
		t.Errorf("got the members %v", st.Load().Members)
	}
	check("a* b c d*", 4)
}
