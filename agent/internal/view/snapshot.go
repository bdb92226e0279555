package view

import (
	"math/rand/v2"
	"slices"
	"strings"
)

// Snapshot is the view of an agent at one revision. It is immutable.
type Snapshot struct {
	// Rev is the revision. It starts at 1 and grows with each published change. Revisions of
	// different agents are not related.
	Rev uint64
	// Local is the name of this agent's member.
	Local string
	// Members of every status, sorted by name.
	Members []*Member
	// Confidence is how reliable the view was at publication. A new snapshot is published whenever
	// Synced, Isolated, Evidence, Stale, Lapsed, Remaining or a wait changes, but not for the other fields.
	Confidence Confidence
	// Marks have further information about members.
	Marks Marks

	nodes []*Member // see Nodes; nil without external ones
}

// Suppressed reports whether a member is alive but flapping.
func (s *Snapshot) Suppressed(name string) bool { return s.Marks.Of(name).Suppressed }

// Member returns a member by its exact name.
func (s *Snapshot) Member(name string) (*Member, bool) {
	i, ok := search(s.Members, name)
	if !ok {
		return nil, false
	}
	return s.Members[i], true
}

func search(members []*Member, name string) (int, bool) {
	return slices.BinarySearchFunc(members, name, func(m *Member, name string) int {
		return strings.Compare(m.Name, name)
	})
}

// maxDrawn is the number of peers above which RandomPeers always reads all members.
const maxDrawn = 32

// RandomPeers returns up to n random members that are alive and that ok accepts, but not this agent.
func (s *Snapshot) RandomPeers(n int, ok func(*Member) bool) []*Member {
	eligible := func(m *Member) bool { return m.Status == StatusAlive && m.Name != s.Local && ok(m) }
	picked := make([]*Member, 0, n)

	// Usually most members are eligible, so a few random draws avoid reading a large list.
	draws := 16 * n
	if n <= maxDrawn && draws < len(s.Members) {
		for ; draws > 0 && len(picked) < n; draws-- {
			m := s.Members[rand.IntN(len(s.Members))]
			if eligible(m) && !slices.Contains(picked, m) {
				picked = append(picked, m)
			}
		}
		if len(picked) == n {
			return picked
		}
		picked = picked[:0]
	}

	// Otherwise read all members, with reservoir sampling.
	seen := 0
	for _, m := range s.Members {
		if !eligible(m) {
			continue
		}
		seen++
		if seen <= n {
			picked = append(picked, m)
		} else if at := rand.IntN(seen); at < n {
			picked[at] = m
		}
	}
	return picked
}

// Count returns the number of members with the status.
func (s *Snapshot) Count(status Status) int {
	n := 0
	for _, m := range s.Members {
		if m.Status == status {
			n++
		}
	}
	return n
}
