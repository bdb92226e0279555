package state

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// A member that left does not return on the word of others. A peer that was partitioned or
// suspended may still report it as alive. memberlist believes such reports until probes fail, and
// Serf then shows the member as alive, and as failed for a day. Gossip agents put it in quarantine
// instead. It returns with a join intent that is newer than its leave. Without one, this agent
// sends it a leave intent, which every live agent refutes. If it is still there after
// Config.Quarantine, which no dead member is, it returns as well.

const (
	// maxTombstones and tombstoneAge limit what is kept of forgotten members.
	maxTombstones = 1024
	tombstoneAge  = 30 * 24 * time.Hour
	// askAfter is how long to wait for a join intent before asking for a refutation.
	askAfter = time.Second
	// askAgain is how long to wait for the refutation before asking again.
	askAgain = 5 * time.Second
)

// tombstone is what remains of a forgotten member that left or was pruned.
type tombstone struct {
	statusTime lamport.Time
	since      time.Time
	pruned     bool // before TombstoneTimeout was over: others may not know yet
}

// quarantined is a member that left and that memberlist reports as alive.
type quarantined struct {
	node    Node
	since   time.Time
	nextAsk time.Time // when to ask it next
}

// addTombstone remembers that a member has left when it is removed from the list. Failed members get
// no tombstone, since they may return at any time.
func (s *State) addTombstone(m *member) {
	if s.cfg.Quarantine == 0 || m.pub.Status == view.StatusFailed {
		return
	}
	s.tombstones[m.pub.Name] = tombstone{
		statusTime: m.statusTime,
		since:      s.now,
		pruned:     s.now.Sub(m.leaveTime) < s.cfg.TombstoneTimeout, // only a prune removes it this early
	}
	if len(s.tombstones) <= maxTombstones {
		return
	}

	// There are too many, so drop the oldest. Names break ties.
	oldest := m.pub.Name
	for name, tomb := range s.tombstones {
		if cmp.Or(tomb.since.Compare(s.tombstones[oldest].since), cmp.Compare(name, oldest)) < 0 {
			oldest = name
		}
	}
	delete(s.tombstones, oldest)
}

// needsProof reports whether a node that memberlist reports as alive has left, as far as this agent
// knows, and has not announced a join since.
func (s *State) needsProof(name string) bool {
	if s.cfg.Quarantine == 0 || name == s.name {
		return false
	}
	if m, known := s.members.byName[name]; known {
		return m.pub.Status == view.StatusLeft && !m.rejoined
	}

	tomb, hasLeft := s.tombstones[name]
	if !hasLeft {
		return false
	}
	in, heard := s.intents[name]
	joinedSince := heard && !in.leave && in.time > tomb.statusTime
	return !joinedSince
}

// startQuarantine waits for a sign of life of a node.
func (s *State) startQuarantine(n Node) {
	waiting := s.quarantine[n.Name]
	if waiting == nil {
		waiting = &quarantined{since: s.now, nextAsk: s.now.Add(askAfter)}
		s.quarantine[n.Name] = waiting
		s.logf(hclog.Debug, "%s left, and is said to be alive: waiting for a sign of life", n.Name)
	}
	waiting.node = n
}

// endQuarantine accepts a node in quarantine as alive.
func (s *State) endQuarantine(name string) {
	v, inQuarantine := s.quarantine[name]
	if !inQuarantine {
		return
	}
	delete(s.quarantine, name)
	s.memberAlive(v.node)
}

// checkQuarantine looks after the nodes in quarantine: members that had left, and that memberlist
// reports as alive without proof that they have returned. It regularly asks each to refute its leave,
// and accepts a node without that proof when its quarantine is over.
func (s *State) checkQuarantine() {
	if len(s.quarantine) == 0 {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(s.quarantine)) {
		waiting := s.quarantine[name]
		over := !s.now.Before(waiting.since.Add(s.cfg.Quarantine))
		if over {
			// A stored leave intent would mark the member as leaving as soon as it is added.
			if s.intents[name].leave {
				delete(s.intents, name)
			}
			s.endQuarantine(name)
			continue
		}

		if s.now.Before(waiting.nextAsk) {
			continue
		}
		waiting.nextAsk = s.now.Add(askAgain)
		s.askForRefutation(netip.AddrPortFrom(waiting.node.Addr.Unmap(), waiting.node.Port), name)
	}
}

// nextQuarantineCheck returns when checkQuarantine has work, if that is before next.
func (s *State) nextQuarantineCheck(next time.Time) time.Time {
	for _, v := range s.quarantine {
		for _, t := range []time.Time{v.nextAsk, v.since.Add(s.cfg.Quarantine)} {
			if t.Before(next) {
				next = t
			}
		}
	}
	return next
}

// recentlyPruned returns the sorted names of pruned members that a push/pull lists as left. A peer
// that was away would otherwise keep them as failed and try to reconnect.
func (s *State) recentlyPruned() (names []string) {
	for name, tomb := range s.tombstones {
		_, inQuarantine := s.quarantine[name]
		recent := s.now.Sub(tomb.since) <= s.cfg.TombstoneTimeout
		if tomb.pruned && recent && !inQuarantine {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// expireTombstones deletes old tombstones.
func (s *State) expireTombstones() {
	maps.DeleteFunc(s.tombstones, func(_ string, tomb tombstone) bool { return s.now.Sub(tomb.since) > tombstoneAge })
}
