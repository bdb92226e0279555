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
	// askAfter is how long to wait for a join intent, askAgain for a refutation.
	askAfter, askAgain = time.Second, 5 * time.Second
)

// tombstone is what remains of a forgotten member that left or was pruned.
type tombstone struct {
	statusTime lamport.Time
	since      time.Time
	pruned     bool // before TombstoneTimeout was over: others may not know yet
}

// quarantined is a member that left and that memberlist reports as alive.
type quarantined struct {
	node     Node
	since    time.Time
	askQuery time.Time // when to ask it next
}

// addTombstone is called for members that left. Failed ones get no tombstone, since they may return
// at any time.
func (s *State) addTombstone(m *member) {
	if s.cfg.Quarantine == 0 || m.pub.Status == view.StatusFailed {
		return
	}
	s.tombstones[m.pub.Name] = tombstone{
		statusTime: m.statusTime,
		since:      s.now,
		pruned:     s.now.Sub(m.leaveTime) < s.cfg.TombstoneTimeout,
	}
	if len(s.tombstones) <= maxTombstones {
		return
	}
	oldest := m.pub.Name
	for name, g := range s.tombstones {
		if cmp.Or(g.since.Compare(s.tombstones[oldest].since), cmp.Compare(name, oldest)) < 0 {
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
	g, dead := s.tombstones[name]
	if !dead {
		return false
	}
	in, heard := s.intents[name]
	return !heard || in.leave || in.time <= g.statusTime
}

// startQuarantine waits for a sign of life of a node.
func (s *State) startQuarantine(n Node) {
	v := s.quarantine[n.Name]
	if v == nil {
		v = &quarantined{since: s.now, askQuery: s.now.Add(askAfter)}
		s.quarantine[n.Name] = v
		s.logf(hclog.Debug, "%s left, and is said to be alive: waiting for a sign of life", n.Name)
	}
	v.node = n
}

// endQuarantine accepts a node in quarantine as alive.
func (s *State) endQuarantine(name string) {
	v, waits := s.quarantine[name]
	if !waits {
		return
	}
	delete(s.quarantine, name)
	s.memberAlive(v.node)
}

// checkQuarantine asks nodes in quarantine for a refutation, and accepts those whose quarantine is
// over.
func (s *State) checkQuarantine() {
	if len(s.quarantine) == 0 {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(s.quarantine)) {
		v := s.quarantine[name]
		if !s.now.Before(v.since.Add(s.cfg.Quarantine)) {
			if s.intents[name].leave {
				delete(s.intents, name)
			}
			s.endQuarantine(name)
			continue
		}
		if s.now.Before(v.askQuery) {
			continue
		}
		v.askQuery = s.now.Add(askAgain)
		s.askForRefutation(netip.AddrPortFrom(v.node.Addr.Unmap(), v.node.Port), name)
	}
}

// nextQuarantineCheck returns when checkQuarantine has work, if that is before next.
func (s *State) nextQuarantineCheck(next time.Time) time.Time {
	for _, v := range s.quarantine {
		for _, t := range []time.Time{v.askQuery, v.since.Add(s.cfg.Quarantine)} {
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
	for name, g := range s.tombstones {
		if _, waits := s.quarantine[name]; !waits && g.pruned && s.now.Sub(g.since) <= s.cfg.TombstoneTimeout {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// expireTombstones deletes old tombstones.
func (s *State) expireTombstones() {
	maps.DeleteFunc(s.tombstones, func(_ string, g tombstone) bool { return s.now.Sub(g.since) > tombstoneAge })
}
