package view

import (
	"fmt"
	"strings"
	"testing"
)

func TestChanges(t *testing.T) {
	t.Parallel()
	members := map[string]*Member{}
	list := func(text string) (out []*Member) {
		for _, id := range strings.Fields(text) {
			if members[id] == nil {
				members[id] = &Member{Name: id[:1]}
			}
			out = append(out, members[id])
		}
		return out
	}
	for _, tt := range []struct{ old, next, want string }{
		{"", "", ""},
		{"", "a b", "+a +b"},
		{"a b", "", "-a -b"},
		{"a b c", "a b c", ""},
		{"a b c", "a b2 c", "~b"},
		{"b d", "a b c2 e", "+a +c -d +e"},
		{"a c", "b c2", "-a +b ~c"},
	} {
		var got []string
		for was, is := range Changes(list(tt.old), list(tt.next)) {
			switch {
			case was == nil:
				got = append(got, "+"+is.Name)
			case is == nil:
				got = append(got, "-"+was.Name)
			default:
				got = append(got, "~"+is.Name)
			}
		}
		if fmt.Sprint(got) != fmt.Sprint(strings.Fields(tt.want)) {
			t.Errorf("from %q to %q: got %v, want %s", tt.old, tt.next, got, tt.want)
		}
	}
}

func TestNodeChangesYieldEachChangedRecordOrMarkOnce(t *testing.T) {
	t.Parallel()
	a, b, same := &Member{Name: "a"}, &Member{Name: "b"}, &Member{Name: "same"}
	old := &Snapshot{Members: []*Member{a, b, {Name: "both"}, {Name: "record"}, same}}
	held := Mark{Held: true}
	next := &Snapshot{
		Members: []*Member{a, b, {Name: "both"}, {Name: "record"}, same},
		Marks:   NewMarks(map[string]Mark{"a": held, "b": held, "both": held, "unlisted": held}),
	}

	var got []string
	for _, is := range NodeChanges(old, next) {
		got = append(got, is.Name)
	}
	if fmt.Sprint(got) != "[both record a b]" {
		t.Errorf("got %v", got)
	}
}
