package view

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/service"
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

func TestPublishNodesAfterRandomChanges(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for _, percentExternal := range []int{0, 2, 50, 100} {
		st, slots := NewStore(""), make([]*Member, 300)
		for step := range 500 {
			before, changed := slices.Clone(slots), 0
			for range []int{0, 1, 1, 3, 200}[random.IntN(5)] {
				at := random.IntN(len(slots))
				slots[at] = &Member{Name: fmt.Sprintf("%03d", at)}
				if random.IntN(10) == 0 {
					slots[at] = nil
				} else if random.IntN(100) < percentExternal {
					slots[at].External = &External{}
				}
			}
			for at := range slots {
				if slots[at] != before[at] {
					changed++
				}
			}
			nodes := slices.DeleteFunc(slices.Clone(slots), func(m *Member) bool { return m == nil })
			members := slices.DeleteFunc(slices.Clone(nodes), func(m *Member) bool { return m.External != nil })
			old := st.Load()
			snap := st.PublishNodes(nodes)
			for range Changes(old.Nodes(), snap.Nodes()) {
				changed--
			}
			if changed != 0 || !slices.Equal(snap.Nodes(), nodes) || !slices.Equal(snap.Members, members) {
				t.Fatalf("%d %% external, step %d: %d changes are missing, and %d members of %d nodes should be %d of %d",
					percentExternal, step, changed, len(snap.Members), len(snap.Nodes()), len(members), len(nodes))
			}
		}
	}
}

func TestChangedExternalNodeReplacesTheOldOne(t *testing.T) {
	t.Parallel()
	st := NewStore("a")
	st.Publish([]*Member{{Name: "a"}})
	for _, node := range []*Member{
		{Name: "x", External: &External{Address: "old"}},
		{Name: "x", External: &External{Address: "new"}},
		{Name: "x", External: &External{Address: "new"}, Own: &service.Instance{Status: service.Critical}},
	} {
		st.SetExternal(map[string]*Member{"x": node})
		if got, _ := st.Load().Node("x"); got != node || len(st.Load().Nodes()) != 2 {
			t.Errorf("got %+v, want %+v", got, node)
		}
	}
	if got, ok := st.Load().Node("b"); ok {
		t.Errorf("an unknown name: got %+v", got)
	}
}
