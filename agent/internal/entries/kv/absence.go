package kv

import (
	"encoding/binary"
	"math"
	"time"
)

// That a peer lacks an entry does not prove that the entry was deleted. Only if tombstones have been
// forgotten which this agent never saw, it infers deletions from what the peer lacks.

// Presence describes which deletions an agent knows.
type Presence struct {
	// Since is when the oldest store began from which this one has all entries.
	Since time.Time
	// Synced is when this store last had all entries of another agent.
	Synced time.Time
	// Current is the time up to which this store has all changes of its cluster. It is before Synced
	// if the other agent was away, too.
	Current time.Time
	// Forgot is the version up to which tombstones of users' keys are forgotten.
	Forgot Version
	// Expired is the newest forgotten tombstone of any key.
	Expired Version
	// Ahead is the newest version that was far ahead of the clock; see ahead.go. It is not sent.
	Ahead Version
}

// Presence returns what SetPresence and the comparisons since have set.
func (s *Store) Presence() Presence {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.presence
}

// SetPresence restores the presence of an earlier run.
func (s *Store) SetPresence(p Presence) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.presence = p
}

// AdoptPresence is SetPresence for a store of a release that forgot all tombstones after their
// minimum age.
func (s *Store) AdoptPresence(since, synced time.Time) {
	s.SetPresence(Presence{Since: since, Synced: synced, Current: synced, Forgot: s.oldest(synced, 0)})
}

// peerPresence is what another agent reports at the start of a comparison.
type peerPresence struct {
	Presence
	at      time.Time
	earlier bool // its release forgets all tombstones after kv_tombstone_ttl
}

// appendPresence appends the fields that earlier releases neither send nor read. Current is sent as
// an age, because the clocks may differ.
func (s *Store) appendPresence(b []byte, now time.Time) []byte {
	var age uint64 // in seconds, plus 1; 0 if unknown
	if current := s.presence.Current; !current.IsZero() {
		age = uint64(math.Ceil(max(0, now.Sub(current).Seconds()))) + 1
	}
	return binary.AppendUvarint(binary.AppendUvarint(b, age), uint64(s.presence.Forgot))
}

// peerPresence reads the end of a question or answer about digests.
func (d *decoder) peerPresence(now time.Time, expired Version) peerPresence {
	w := peerPresence{Presence: Presence{Expired: expired}, at: now, earlier: len(d.rest) == 0}
	if w.earlier {
		w.Current = now
		w.Forgot = expired
	} else {
		if age := min(d.number(), math.MaxInt32); age > 0 {
			w.Current = now.Add(-time.Duration(age-1) * time.Second)
		}
		w.Forgot = Version(d.number())
	}
	if max(w.Expired, w.Forgot) > maxVersion {
		d.fail()
	}
	return w
}

// missed returns which entries of this store count as deleted if the peer lacks them, or nil if
// none do. The caller holds mu.
func (s *Store) missed(now time.Time, w peerPresence) func(*Entry) bool {
	current := s.presence.Current
	if now.Sub(current) <= s.cfg.TombstoneTTL || w.Since.After(current) || !max(w.Expired, w.Forgot).Time().After(current) {
		return nil
	}
	return func(e *Entry) bool {
		forgot := w.Forgot
		if Reserved(e.Key) {
			forgot = w.Expired
		}
		written := e.Version.Time()
		return !e.Deleted && !KindOf(e.Key).kept && forgot.Time().After(current) &&
			!written.After(current) && !written.After(w.Current)
	}
}

// peerPresenceTime is how long entries are withheld after a peer has reported forgotten tombstones.
const peerPresenceTime = time.Minute

// hear notes the report of another agent. The caller holds mu.
func (s *Store) hear(now time.Time, w peerPresence) {
	if w.earlier {
		s.metEarlier = now
	}
	if s.missed(now, w) != nil {
		s.peerPresence = w
	}
}

// withheld returns which entries are not given to an agent, because they may have been deleted.
func (s *Store) withheld(now, itsSince time.Time) func(*Entry) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	w := s.peerPresence
	w.Since = itsSince
	if now.Sub(w.at) > peerPresenceTime {
		return nil
	}
	return s.missed(now, w)
}

// drop removes entries that were deleted while this agent was away, after saving those of users.
func (s *Store) drop(now time.Time, missed []*Entry) (dropped []*Entry, err error) {
	var tombs []*Entry
	for _, e := range missed {
		switch {
		case s.Get(e.Key) != e:
		case Reserved(e.Key):
			tombs = append(tombs, e.burial())
		default:
			dropped = append(dropped, e)
		}
	}
	if len(dropped) > 0 && s.cfg.Preserve != nil {
		if err := s.cfg.Preserve(dropped); err != nil {
			return nil, err
		}
	}
	s.Merge(now, tombs...)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range dropped {
		if s.get(e.Key) == e {
			s.remove(e)
			s.supersede(e)
			s.changes.add(absent(e.Key))
		}
	}
	return dropped, nil
}

// synced notes that this store has all entries of the peer. The caller holds mu.
func (s *Store) synced(now time.Time, w peerPresence) {
	p := &s.presence
	// If all agents were away, none is current. They catch up slowly, so that an agent that was not
	// away can still be recognised.
	if gap := now.Sub(p.Synced); !p.Current.IsZero() && gap > 0 && gap <= s.cfg.TombstoneTTL {
		p.Current = p.Current.Add(2 * gap)
	}
	if w.Current.After(p.Current) {
		p.Current = w.Current
	}
	if p.Current.IsZero() || p.Current.After(now) {
		p.Current = now
	}
	p.Synced = now
	if w.Since.Before(p.Since) {
		p.Since = w.Since
	}
}

// DiscardOutdated removes the saved entries of other writers that are Kind.Renewed, if this agent was
// away for longer than their tombstones are kept. Call it before the store has watchers.
func (s *Store) DiscardOutdated(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.presence.Synced) <= s.cfg.TombstoneTTL {
		return
	}
	s.removeIf(reserved, func(e *Entry) bool {
		return KindOf(e.Key).Renewed && e.Writer != s.cfg.Writer && now.Sub(e.Version.Time()) > s.cfg.TombstoneTTL
	})
}
