// Package reach measures what an agent still reaches after members have failed: the other members,
// and the service ports of the lost ones. Package trust draws the conclusions.
package reach

import (
	"context"
	"sync"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/view/trust"
)

// Poll asks random live members for a sign of life, until it is clear whether half of the cluster
// answers. answers must return within a limit. Calls of it that are no longer needed end in running.
func Poll(ctx context.Context, snap *view.Snapshot, lost int, running *sync.WaitGroup, answers func(*view.Member) bool) trust.Poll {
	poll := trust.Poll{Alive: snap.Count(view.StatusAlive), Lost: lost}
	if own, ok := snap.Member(snap.Local); ok && own.Status == view.StatusAlive {
		poll.Alive--
	}
	asked := map[*view.Member]bool{}
	for poll.Outcome() == trust.Undecided && ctx.Err() == nil {
		sample := snap.RandomPeers(poll.Next()-poll.Asked, func(m *view.Member) bool { return !asked[m] })
		if len(sample) == 0 {
			break
		}
		results := make(chan bool, len(sample))
		for _, m := range sample {
			asked[m] = true
			running.Go(func() { results <- answers(m) })
		}
		poll.Asked += len(sample)
		for range sample {
			if <-results {
				poll.Answered++
			}
			if poll.Outcome() == trust.Majority {
				break
			}
		}
	}
	return poll
}
