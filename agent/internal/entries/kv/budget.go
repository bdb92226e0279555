package kv

import "errors"

// ReservedLimit is the budget in bytes of the entries with reserved keys, apart from Config.Limit.
// It is the same on all agents. Writers check it; the store accepts new keys up to twice as much.
const ReservedLimit = 64 << 20

// ErrReservedFull means that an entry with a reserved key does not fit.
var ErrReservedFull = errors.New("the space for services is used up; deregister services, or shorten their tags and meta")

// usage counts entries that share a budget.
type usage struct{ size, live, tombstones int }

func (u *usage) add(e *Entry, n int) {
	u.size += n * e.size()
	if e.Deleted {
		u.tombstones += n
	} else {
		u.live += n
	}
}

// growth is the space that e needs in addition to old, which may be nil.
func growth(old, e *Entry) int {
	if old == nil {
		return e.size()
	}
	return e.size() - old.size()
}

// fits reports whether e may replace old. Changes of reserved entries have space that new ones cannot
// take, so that the status of a service spreads in a full store. The caller holds mu.
func (s *Store) fits(old, e *Entry) bool {
	need := growth(old, e)
	switch {
	case need <= 0:
		return true
	case !Reserved(e.Key):
		return s.users.size+need-s.cfg.Limit <= s.cfg.Limit
	case old == nil || old.Deleted:
		return s.agents.size+need <= 2*ReservedLimit
	}
	return s.agents.size+need <= 4*ReservedLimit
}
