package kv

import (
	"strings"
	"time"
)

// ClusterKey returns the key of an ID; see package origin. As entries, IDs are saved and merged like
// all others.
func ClusterKey(id string) string { return clusterPrefix + id }

// ID identifies a store.
type ID struct {
	Name string
	// Birth describes the settings with which the store was created.
	Birth string
}

// entry returns the entry of an ID. It is the same on all agents, so it needs no message. An entry
// that version 0.3.0 has written for the ID replaces it.
func (id ID) entry() *Entry {
	e := &Entry{Key: ClusterKey(id.Name), Version: 1, Created: 1}
	if id.Birth != "" {
		e.Value = []byte(id.Birth)
	}
	return e.seal()
}

// operators counts what operators have written or deleted: all entries but public ones and IDs.
type operators struct {
	entries int
	newest  Version
	ids     int // entries of IDs
	// tentative is the ID while no entry has one. It becomes an entry with the first of an operator.
	tentative ID
}

// add counts an entry n times: 1 or -1.
func (o *operators) add(e *Entry, n int) {
	if IsID(e.Key) {
		o.ids += n
		return
	}
	o.entries += n
	if n > 0 {
		o.newest = max(o.newest, e.Version)
	}
}

// IDs returns the IDs of the store, in order. It has one at least after SetID.
func (s *Store) IDs() (ids []ID) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	s.each(clusterPrefix, "", func(e *Entry) bool {
		ids = append(ids, ID{strings.TrimPrefix(e.Key, clusterPrefix), string(e.Value)})
		return true
	})
	if len(ids) == 0 && s.operators.tentative.Name != "" {
		return []ID{s.operators.tentative}
	}
	return ids
}

// Blank reports whether the store has nothing that an operator wrote or deleted.
func (s *Store) Blank() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.operators.entries == 0
}

// LastWrite returns the newest version of what operators wrote or deleted.
func (s *Store) LastWrite() Version {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.operators.newest
}

// SetID replaces all IDs by a tentative one. It is neither saved nor sent until the next entry of an
// operator, or AddID.
func (s *Store) SetID(id ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removeIf(clusterPrefix, func(*Entry) bool { return true })
	s.operators.tentative = id
}

// AddID makes entries of the tentative ID, if there is one, and of further IDs.
func (s *Store) AddID(ids ...ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keepID()
	for _, id := range ids {
		if e := id.entry(); s.get(e.Key) == nil {
			s.put(e)
		}
	}
}

// ReplaceID is SetID and AddID in one step, so that no save has the entries without an ID.
func (s *Store) ReplaceID(id ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removeIf(clusterPrefix, func(*Entry) bool { return true })
	s.operators.tentative = id
	s.keepID()
}

// keepID makes an entry of the tentative ID. The caller holds mu.
func (s *Store) keepID() {
	if o := &s.operators; o.ids == 0 && o.tentative.Name != "" {
		s.put(o.tentative.entry())
	}
}

func (s *Store) removeIf(prefix string, gone func(*Entry) bool) {
	var list []*Entry
	s.each(prefix, "", func(e *Entry) bool {
		if gone(e) {
			list = append(list, e)
		}
		return true
	})
	for _, e := range list {
		s.remove(e)
	}
}

// Scratch returns a store without a file into which that of another agent can be fetched. It has the
// public entries of this one, so that these are not transferred.
func (s *Store) Scratch(now time.Time) *Store {
	scratch := New(Config{Writer: s.cfg.Writer, Limit: s.cfg.Limit, TombstoneTTL: s.cfg.TombstoneTTL})
	scratch.SetPresence(Presence{Since: now})
	scratch.Load(s.selected(Public)...)
	return scratch
}

// Private returns the entries that are not public, tombstones and IDs included.
func (s *Store) Private() []*Entry {
	return s.selected(func(key string) bool { return !Public(key) })
}

func (s *Store) selected(accept func(key string) bool) (entries []*Entry) {
	s.Each("", "", func(e *Entry) bool {
		if accept(e.Key) {
			entries = append(entries, e)
		}
		return true
	})
	return entries
}

// Replace forgets all entries that are not public, their history and the presence, and takes those of
// another store. id applies if that has none. Watchers get all entries again.
func (s *Store) Replace(other *Store, id ID) {
	entries := other.Private()
	presence := other.Presence()
	s.mu.Lock()
	defer s.mu.Unlock()

	s.removeIf("", func(e *Entry) bool { return !Public(e.Key) })
	s.operators = operators{tentative: id}
	for _, e := range entries {
		s.replace(e)
	}
	s.keepID()

	presence.Expired = max(presence.Expired, s.presence.Expired) // public entries stay
	s.presence = presence
	s.peerPresence = peerPresence{}
	s.history = superseded{}
	s.unsaved.reset()
	s.raiseUrgency(UrgencyNormal)
	s.changes.skip()
}

// ForgetOthers removes the public entries of other writers, which may be from another cluster. Their
// writers still have those of this one. Watchers get all entries again.
func (s *Store) ForgetOthers() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removeIf(reserved, func(e *Entry) bool { return Public(e.Key) && e.Writer != s.cfg.Writer })
	s.changes.skip()
}

// Gains returns the entries of operators in another store that would replace those of this one, or
// be added.
func (s *Store) Gains(other *Store) (gains []*Entry) {
	for _, e := range other.Private() {
		if !IsID(e.Key) && e.newer(s.Get(e.Key)) {
			gains = append(gains, e)
		}
	}
	return gains
}

// SharesVersion reports whether both stores have, or had, the same version of an entry of an operator.
func (s *Store) SharesVersion(other *Store) bool {
	for _, e := range other.Private() {
		own := s.Get(e.Key)
		if own == nil || IsID(e.Key) {
			continue
		}
		oneReplacedOther := own.Version == e.Previous || own.Previous == e.Version
		if own.Created == e.Created || oneReplacedOther {
			return true
		}
	}
	return false
}
