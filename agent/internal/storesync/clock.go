package storesync

import (
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
)

// clock has the evidence that the clock of this host is behind. It is immutable.
type clock struct {
	ahead  map[string]bool // the members that had entries from the future in the last comparison
	behind bool            // the clock of this host is the wrong one
}

func (s *Sync) clock() clock {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.readiness.clock
}

// checkClock decides after a comparison with a member whether the clock of this host is behind.
// Agents reject entries from the future, so normally only their writer has them. If stallMembers
// peers have such entries, or all peers, this host's clock is the wrong one. neverComplete means
// that this store has never been complete.
func (r *readiness) checkClock(members []*view.Member, member string, c kv.Compared, neverComplete bool) {
	if len(c.Future) == 0 {
		// The member has no entries from the future. That clears the suspicion against this clock if
		// the member had such entries before, or if its store is complete. A partial store proves
		// nothing: the clock of its host may be behind, too.
		if !c.Partial || r.clock.ahead[member] {
			r.clock = clock{}
		}
		return
	}

	// The member has entries from the future. Add it to the live peers that are ahead of this clock.
	peers := 0
	ahead := map[string]bool{}
	for _, m := range members {
		if !r.isPeer(m) {
			continue
		}
		peers++
		if m.Name == member || r.clock.ahead[m.Name] {
			ahead[m.Name] = true
		}
	}

	behind := len(ahead) > 0 && len(ahead) >= min(peers, stallMembers)

	// With only one peer, either clock can be wrong. This host trusts its own if its store has been
	// complete before, and has no entries from the future itself.
	workedSoFar := !neverComplete && !c.OwnFuture
	if peers == 1 && workedSoFar {
		behind = false
	}
	r.clock = clock{ahead: ahead, behind: r.clock.behind || behind}
}
