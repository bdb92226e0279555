package zone

import (
	"cmp"
	"slices"
	"time"
)

// Distances are estimated round-trip times to members. They are immutable.
type Distances struct {
	// RTT is by member. Members without a value come last.
	RTT map[string]time.Duration
	// Band is the maximum difference at which members count as equally near.
	Band time.Duration
}

// Ranking is a record set ordered by distance.
type Ranking struct {
	Order []int32 // indexes of records; the nearest with the best priority first
	Bands []int32 // for each position in Order: the end of its distance band

	distances *Distances
}

// Rank orders a set by distance. The result is cached until the distances change.
func (s *RRset) Rank(distances *Distances) *Ranking {
	if r := s.ranking.Load(); r != nil && r.distances == distances {
		return r
	}

	n := s.Len()
	r := &Ranking{Order: make([]int32, n), Bands: make([]int32, n), distances: distances}
	rtt := make([]time.Duration, n)
	known := make([]bool, n)
	for i := range n {
		r.Order[i] = int32(i)
		rtt[i], known[i] = distances.RTT[s.Member(i)]
	}

	// Sort by SRV priority, and then by round-trip time. Unknown times come last.
	slices.SortStableFunc(r.Order, func(a, b int32) int {
		if c := cmp.Compare(s.priority(a), s.priority(b)); c != 0 {
			return c
		}
		switch {
		case known[a] && known[b]:
			return cmp.Compare(rtt[a], rtt[b])
		case known[a]:
			return -1
		case known[b]:
			return 1
		}
		return 0
	})

	// Divide the order into bands of records that count as equally near as the band's first one.
	for start := 0; start < n; {
		first := r.Order[start]
		end := start + 1
		for end < n {
			next := r.Order[end]
			equallyNear := known[next] == known[first] && rtt[next]-rtt[first] <= distances.Band
			if s.priority(next) != s.priority(first) || !equallyNear {
				break
			}
			end++
		}
		for ; start < end; start++ {
			r.Bands[start] = int32(end)
		}
	}

	s.ranking.Store(r)
	return r
}

// priority returns the priority of an SRV record, and 0 for other types.
func (s *RRset) priority(i int32) uint16 {
	if s.Type == TypeSRV {
		return s.SRV[i].Priority
	}
	return 0
}
