package kv

import (
	"errors"
	"fmt"
	"time"

	"github.com/google/btree"
)

// ReservedLimit is the budget in bytes of the entries with reserved keys, apart from Config.Limit.
// It is the same on all agents. Writers check it; the store accepts new keys up to twice as much.
const ReservedLimit = 64 << 20

// copiesLimit is the budget in bytes of the copies of other sites. Gateways keep to half of it.
const copiesLimit = 1 << 30

// ErrReservedFull means that an entry with a reserved key does not fit.
var ErrReservedFull = errors.New("the space for services is used up; deregister services, or shorten their tags and meta")

// A budget is the space that some kinds of keys share. So none can take the room of another.
type budget uint8

const (
	ofUsers  budget = iota // Config.Limit
	ofAgents               // ReservedLimit
	ofCopies               // copiesLimit
	budgets
)

// usage counts entries that share a budget.
type usage struct {
	size, live int
	tombs      *btree.BTreeG[*Entry] // by version
	tombsSize  int
}

func newUsages() (all [budgets]usage) {
	for b := range all {
		all[b].tombs = btree.NewG(32, func(a, b *Entry) bool {
			if a.Version != b.Version {
				return a.Version < b.Version
			}
			return a.Key < b.Key
		})
	}
	return all
}

// add counts an entry n times: 1 or -1.
func (u *usage) add(e *Entry, n int) {
	u.size += n * e.size()
	if !e.Deleted {
		u.live += n
		return
	}
	u.tombsSize += n * e.size()
	if n > 0 {
		u.tombs.ReplaceOrInsert(e)
	} else {
		u.tombs.Delete(e)
	}
}

// FullError means that a write does not fit into the store.
type FullError struct {
	Need, Free int
	// Deleted is the size of the tombstones that are too young to be forgotten. Until is when the
	// write will fit without them, or zero if that is not enough.
	Deleted int
	Until   time.Time
}

func (e *FullError) Error() string {
	text := fmt.Sprintf("the store is full: the entry needs %d bytes, and %d are free; ", e.Need, e.Free)
	if e.Until.IsZero() {
		return text + "delete entries, or raise kv_limit on all agents"
	}
	return text + fmt.Sprintf("%d bytes record deleted keys for kv_tombstone_ttl; "+
		"wait until %s, or raise kv_limit on all agents",
		e.Deleted, e.Until.Format(time.RFC3339))
}

// free returns the bytes that are left for writes of users.
func (s *Store) free() int { return max(0, s.cfg.Limit-s.used[ofUsers].size) }

// room returns the bytes that are left for writes of users, including those of the tombstones that
// may be forgotten or do not count against the limit. It stops counting at need.
func (s *Store) room(now time.Time, need int) int {
	_, freed := s.forgettable(now, need+s.used[ofUsers].size-s.cfg.Limit)
	return max(0, s.cfg.Limit-s.used[ofUsers].size+freed+s.exemptBytes(now, freed))
}

// fullError describes a write of need bytes that does not fit, and finds out when enough tombstones
// may be forgotten for it.
func (s *Store) fullError(now time.Time, need int) *FullError {
	_, old := s.forgettable(now, s.used[ofUsers].size)
	err := &FullError{Need: need, Free: s.room(now, need), Deleted: s.used[ofUsers].tombsSize - old}
	lacking := need + s.used[ofUsers].size - s.cfg.Limit
	s.used[ofUsers].tombs.Ascend(func(e *Entry) bool {
		lacking -= e.size()
		if lacking <= 0 {
			err.Until = e.Version.Time().Add(s.cfg.TombstoneTTL + time.Second)
		}
		return lacking > 0
	})
	return err
}

// growth is the space that e needs in addition to old, which may be nil.
func growth(old, e *Entry) int {
	if old == nil {
		return e.size()
	}
	return e.size() - old.size()
}

// fits reports whether there is room to store e in place of old, which may be nil. The entries of
// users, the copies of other sites, and the agents' own (reserved) entries each have their own budget.
// The caller holds mu.
func (s *Store) fits(old, e *Entry) bool {
	need := growth(old, e)
	switch b := KindOf(e.Key).budget; {
	case need <= 0:
		return true
	case b == ofUsers:
		return s.fitsUsersBudget(e, need)
	case b == ofCopies:
		return s.used[ofCopies].size+need <= copiesLimit
	case old == nil || old.Deleted: // a new reserved key
		return s.used[ofAgents].size+need <= 2*ReservedLimit
	}

	// A change of an existing reserved key has room that new keys cannot take, so that the status of
	// a service still spreads in a full store.
	return s.used[ofAgents].size+need <= 4*ReservedLimit
}

// fitsUsersBudget reports whether the entries of users stay within twice the limit if e adds need
// bytes to them. The caller holds mu.
func (s *Store) fitsUsersBudget(e *Entry, need int) bool {
	total := s.used[ofUsers].size + need
	tombstones := s.used[ofUsers].tombsSize
	if e.Deleted {
		tombstones += need
	}

	// A writer whose clock is far behind the versions has aheadLimit extra bytes for tombstones (see
	// ahead.go). This agent cannot tell whether the writer has used them, so it always allows them.
	exempt := min(tombstones, aheadLimit)
	aboveLimit := total - exempt - s.cfg.Limit
	return aboveLimit <= s.cfg.Limit
}
