package antientropy

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
)

func TestEachMemberIsAskedAfterAJoin(t *testing.T) {
	t.Parallel()
	names := []string{"a", "b", "c", "d", "e"}
	snap := &view.Snapshot{Local: "a"}
	for _, name := range names {
		snap.Members = append(snap.Members, &view.Member{Name: name, Status: view.StatusAlive})
	}
	schedule := NewSchedule(time.Now(), Timing{Gossip: time.Second, PushPull: time.Minute}, 1, rand.New(rand.NewPCG(1, 1)))
	schedule.Joined()
	asked := map[string]bool{}
	for range 10 {
		var picked []string
		for range names[1:] {
			picked = append(picked, pick(snap, schedule, asked).Name)
		}
		if slices.Sort(picked); !slices.Equal(picked, names[1:]) {
			t.Fatalf("asked %v, want each other member once", picked)
		}
	}
}
