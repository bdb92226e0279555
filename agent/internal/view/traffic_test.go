package view

import (
	"reflect"
	"testing"

	"github.com/gossip/gossip/agent/service"
)

func TestCandidatesHaveTheMarksOfTheirNodes(t *testing.T) {
	t.Parallel()
	both := instancesOf("db", "web")
	snap := &Snapshot{
		Members: []*Member{
			{Name: "external", Status: StatusAlive, Registered: both, External: &External{}},
			{Name: "flapping", Status: StatusAlive, Registered: both},
			{Name: "held", Status: StatusFailed, Registered: both},
			{Name: "left", Status: StatusLeft, Registered: both},
			{Name: "unknown", Registered: both},
		},
		Marks: NewMarks(map[string]Mark{
			"flapping": {Suppressed: true},
			"held":     {Held: true, Down: "db\nweb"},
		}),
	}
	want := []service.Candidate{
		{Node: service.Node{Name: "external", Status: "alive", External: true}, Instance: both[1]},
		{Node: service.Node{Name: "flapping", Status: "alive", Flapping: true}, Instance: both[1]},
		{
			Node:     service.Node{Name: "held", Status: "failed", Held: true, Down: []string{"db", "web"}},
			Instance: both[1],
		},
	}
	if got := snap.Candidates(service.Selector{Name: "web"}); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
}
