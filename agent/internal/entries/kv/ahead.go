package kv

import "time"

// After one write of a host whose clock is far ahead, all versions are ahead, and tombstones stay
// until the clocks have passed them. Forgetting them earlier is not safe: a returning agent of any
// release reads from versions which of its entries were deleted, and would bring these back. So
// they get room of their own instead.

// aheadLimit is that room in bytes, about 190,000 deletions.
const aheadLimit = 32 << 20

// noteAhead records whether the versions are far ahead of the clock.
func (s *Store) noteAhead(now time.Time) {
	if far := versionAt(now.Add(s.cfg.TombstoneTTL / 10)); far > 0 && s.last > far {
		s.presence.Ahead = s.last
	}
}

// ahead reports whether tombstones may be older than their versions show.
func (s *Store) ahead(now time.Time) bool { return s.presence.Ahead > s.oldest(now, 0) }

// spared returns how many bytes of the users' tombstones do not count against Config.Limit. old is
// the size of those that may be forgotten.
func (s *Store) spared(now time.Time, old int) int {
	if !s.ahead(now) {
		return 0
	}
	return min(s.used[ofUsers].tombsSize-old, aheadLimit)
}

// need is growth for a write of a user. A tombstone that does not count leaves no room to its successor.
func (s *Store) need(now time.Time, old, e *Entry) int {
	if old != nil && old.Deleted && s.ahead(now) {
		old = nil
	}
	return growth(old, e)
}
