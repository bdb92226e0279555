package view

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/service"
)

func onlyWeb(name string) bool { return name == "web" }

// instancesOf returns a passing instance of each service. Its ID is the name of the service.
func instancesOf(services ...string) (list []service.Instance) {
	for _, name := range services {
		list = append(list, service.Instance{ID: name, Name: name, Status: service.Passing})
	}
	return list
}

func TestScopeHidesTheTagsOfOtherServices(t *testing.T) {
	t.Parallel()
	type tags = map[string]string
	for _, tt := range []struct{ all, want tags }{
		{tags{"svc:web": "80", "svc:db": "5432", "rack": "r1"}, tags{"svc:web": "80", "rack": "r1"}},
		{tags{"role": "db", "port": "5432", "rack": "r1"}, tags{"rack": "r1"}},
		{tags{"role": "web", "port": "80"}, tags{"role": "web", "port": "80"}},
		{tags{"port": "80"}, tags{"port": "80"}}, // publishes no service
	} {
		m := &Member{Tags: maps.Clone(tt.all)}
		if got := m.Only(onlyWeb).Tags; !maps.Equal(got, tt.want) || !maps.Equal(m.Tags, tt.all) {
			t.Errorf("%v: got %v, and the source has %v", tt.all, got, m.Tags)
		}
	}
}

// services describes nodes as "NAME=SERVICE,SERVICE".
func services(nodes []*Member) string {
	var all []string
	for _, m := range nodes {
		all = append(all, m.Name+"="+strings.Join(m.ids(func(string) bool { return true }), ","))
	}
	return strings.Join(all, " ")
}

func TestScopedStoreFollowsItsSourceWithoutOtherServices(t *testing.T) {
	t.Parallel()
	st := NewStore("a")
	scoped := st.Only(onlyWeb)
	a, b, c := &Member{Name: "a"}, &Member{Name: "b"}, &Member{Name: "c"}
	register := func(member string, names ...string) {
		st.Register(map[string][]service.Instance{member: instancesOf(names...)})
	}
	register("b", "db")
	register("c", "db", "web")

	for _, step := range []struct {
		change  func()
		want    string
		changed int
	}{
		{func() { st.Publish([]*Member{b, c}) }, "b= c=web", 2},
		{func() { st.Publish([]*Member{a, b, c}) }, "a= b= c=web", 1},
		{func() { register("b", "db", "web") }, "a= b=web c=web", 1},
		{func() { st.Publish([]*Member{a, c}) }, "a= c=web", 1},
	} {
		before, woken := scoped.Watch()
		step.change()
		snap := scoped.Load()
		for range Changes(before.Members, snap.Members) {
			step.changed--
		}
		if got := services(snap.Nodes()); got != step.want || step.changed != 0 {
			t.Errorf("got %q, want %q; %d changes are missing", got, step.want, step.changed)
		}
		if snap.Rev != st.Load().Rev || scoped.Roster() != snap {
			t.Errorf("%s: the scoped store has another revision", step.want)
		}
		select {
		case <-woken:
		default:
			t.Errorf("%s: the reader is not woken", step.want)
		}
	}

	if got := services(st.Load().Members); got != "a= c=db,web" {
		t.Errorf("the source has %q", got)
	}
}

func TestScopeHidesExternalNodesOfOtherServices(t *testing.T) {
	t.Parallel()
	external := func(name string, services ...string) *Member {
		return &Member{
			Name:       name,
			External:   &External{Address: "192.0.2.1"},
			Registered: instancesOf(services...),
		}
	}
	st := NewStore("a")
	st.Publish([]*Member{{Name: "a", Status: StatusAlive}})
	st.SetExternal(map[string]*Member{
		"x": external("x", "db", "web"),
		"y": external("y", "db"),
		"z": external("z"),
	})

	for want, keep := range map[string]func(string) bool{
		"a= x=web":            onlyWeb,
		"a= x=db,web y=db z=": func(string) bool { return true },
	} {
		shown := slices.DeleteFunc(slices.Clone(st.Only(keep).Load().Nodes()), func(m *Member) bool {
			return m.Equal(Deregistered(m.Name))
		})
		if got := services(shown); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
