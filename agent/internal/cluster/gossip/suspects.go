package gossip

import (
	"math/rand/v2"
	"slices"
	"time"
)

// A host that loses power is suspected after a second, and marked as failed two seconds later. A load
// balancer can test the host itself meanwhile, so this file reports the suspicions.

// loggedEarly is the time for memberlist to record a suspicion that it has logged.
const loggedEarly = 5 * time.Millisecond

// suspectsMayHaveChanged wakes reportSuspects. It never blocks.
func (g *Gossip) suspectsMayHaveChanged() {
	select {
	case g.suspicions <- struct{}{}:
	default:
	}
}

// reportSuspects passes each change of the suspected members to Config.Suspects, until Stop.
func (g *Gossip) reportSuspects() {
	var reported []string
	for {
		select {
		case <-g.suspicions:
		case <-g.running.Done():
			return
		}

		suspects := g.withFailed(g.list.Suspects(), reported)
		if slices.Equal(suspects, reported) {
			continue
		}

		// Spread a new suspicion before the next gossip tick, unless this agent is short of CPU time.
		if len(suspects) > len(reported) && g.Slowdown() == 1 {
			g.piggyback.wake()
		}
		for _, name := range suspects {
			others, _ := g.peerList.size()
			if !slices.Contains(reported, name) && rand.IntN(others+1) < suspicionVerifiers {
				g.verifySuspicion(name)
			}
		}
		reported = suspects
		g.cfg.Suspects(suspects)
	}
}

// withFailed returns the suspects, and those of the earlier ones that have failed, sorted. The view
// lists a failure later than memberlist. Until then, the end of the suspicion would look like a
// refutation.
func (g *Gossip) withFailed(suspects, earlier []string) []string {
	for _, name := range earlier {
		if g.list.HasFailed(name) {
			suspects = append(suspects, name)
		}
	}
	slices.Sort(suspects)
	return slices.Compact(suspects)
}
