package reach_test

import (
	"sync"
	"testing"

	"github.com/gossip/gossip/agent/internal/cluster/reach"
	"github.com/gossip/gossip/agent/internal/view"
)

// An agent that hears no member holds all instances, also dead ones.
func TestLeavingAgentAsksItsLastMember(t *testing.T) {
	t.Parallel()
	for _, own := range []view.Status{view.StatusAlive, view.StatusLeaving, view.StatusLeft} {
		var running sync.WaitGroup
		snap := &view.Snapshot{Local: "a", Members: []*view.Member{{Name: "a", Status: own}, {Name: "b", Status: view.StatusAlive}}}
		poll := reach.Poll(t.Context(), snap, 3, &running, func(*view.Member) bool { return true })
		if running.Wait(); poll.Alive != 1 || poll.Answered != 1 {
			t.Errorf("%v: got %+v", own, poll)
		}
	}
}
