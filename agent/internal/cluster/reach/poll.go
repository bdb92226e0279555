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
// answers. lost is the number of failed members that still count as part of the cluster.
//
// answers asks one member, and must return within a limit. Poll returns as soon as a majority is
// certain, so calls of answers may outlive it. The caller waits for them with running.
func Poll(
	ctx context.Context, snap *view.Snapshot, lost int, running *sync.WaitGroup, answers func(*view.Member) bool,
) trust.Poll {
	poll := trust.Poll{Alive: snap.Count(view.StatusAlive), Lost: lost}
	if own, ok := snap.Member(snap.Local); ok && own.Status == view.StatusAlive {
		poll.Alive-- // count only the other members
	}

	// While the result is too close, grow the sample to the size that poll.Next returns.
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
			if answered := <-results; answered {
				poll.Answered++
			}
			if poll.Outcome() == trust.Majority {
				break
			}
		}
	}
	return poll
}
