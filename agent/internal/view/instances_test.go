package view

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/gossip/gossip/agent/service"
)

// Each revision has the instances of its own time, whenever a reader first asks for it.
func TestInstancesAreMergedForReaders(t *testing.T) {
	t.Parallel()
	rng := rand.New(rand.NewPCG(1, 2))
	st := NewStore("a")
	st.Publish([]*Member{{Name: "a", Status: StatusAlive}, {Name: "b", Status: StatusAlive}})

	var list *Instances
	model := map[string]service.Instance{}
	var lateReads []func()
	for step := range 2000 {
		change := service.Instance{ID: fmt.Sprint(rng.IntN(150)), Name: "web", Port: uint16(step)}
		model[change.ID] = change
		if removes := rng.IntN(2000) < step; removes { // the list first grows, and then shrinks
			change.Name = ""
			delete(model, change.ID)
		}
		list = list.With(change)
		st.RegisterLists(map[string]*Instances{"a": list})

		if found := list.Find(change.ID); (found != nil) != (change.Name != "") || (found != nil && !found.Equal(change)) {
			t.Fatalf("step %d: found %+v after %+v", step, found, change)
		}
		if listed := len(st.Roster().Members[0].Registered) > 0; listed != (len(model) > 0) {
			t.Fatalf("step %d: the roster does not fit %d instances", step, len(model))
		}

		want := slices.SortedFunc(maps.Values(model), func(a, b service.Instance) int { return strings.Compare(a.ID, b.ID) })
		revision := st.load()
		read := func() {
			if got := revision.snapshot().Members[0].Registered; !slices.EqualFunc(got, want, service.Instance.Equal) {
				t.Fatalf("step %d: got %v, want %v", step, got, want)
			}
		}
		switch rng.IntN(20) {
		case 0:
			read()
		case 1:
			lateReads = append(lateReads, read)
		case 2: // a change of another member keeps the pointer
			st.Register(map[string][]service.Instance{"b": {change}})
			if st.Load().Members[0] != revision.snapshot().Members[0] {
				t.Fatalf("step %d: an unchanged member has a new record", step)
			}
		}
	}
	for _, read := range lateReads {
		read()
	}
}
