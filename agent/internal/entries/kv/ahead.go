package kv

import "time"

// After one write of a host whose clock is far ahead, all versions are ahead, and tombstones stay
// until the clocks have passed them. Forgetting them earlier is not safe: every returning agent
// reads from versions which of its entries were deleted, and would bring these back. So the
// tombstones get room of their own instead.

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

// exemptBytes returns how many bytes of the users' tombstones do not count against Config.Limit.
// old is the size of those that may be forgotten.
func (s *Store) exemptBytes(now time.Time, old int) int {
	if !s.ahead(now) {
		return 0
	}
	return min(s.used[ofUsers].tombsSize-old, aheadLimit)
}

// need returns how many more bytes a user's write of e takes than old, which may be nil. While the
// versions are ahead, a tombstone does not count against the limit, so replacing it frees nothing.
func (s *Store) need(now time.Time, old, e *Entry) int {
	if old != nil && old.Deleted && s.ahead(now) {
		old = nil
	}
	return growth(old, e)
}
