package storesync

import (
	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
)

// clock has the evidence that the clock of this host is behind. It is immutable.
type clock struct {
	ahead  map[string]bool // the members that had entries from the future in the last comparison
	behind bool
}

func (s *Sync) clock() clock {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.readiness.clock
}

// judgeClock decides after a comparison whose clock is wrong. Only its writer has an entry from the
// future, unless the clock of this host is behind.
func (r *readiness) judgeClock(members []*view.Member, member string, c kv.Compared, unproven bool) {
	if len(c.Future) == 0 {
		if !c.Partial || r.clock.ahead[member] { // a partial store may be that of another host whose clock is behind
			r.clock = clock{}
		}
		return
	}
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
	// Of two hosts, either can be wrong. One that has worked with its clock so far stays ready.
	decided := peers > 1 || peers == 1 && (unproven || c.OwnFuture)
	r.clock = clock{ahead, r.clock.behind || decided && len(ahead) >= min(peers, stallMembers)}
}
