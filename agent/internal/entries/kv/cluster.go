package kv

import (
	"strings"
	"time"
)

// clusterPrefix begins the keys that identify the cluster of a store; see package origin. As entries,
// they are saved and merged like all others, also by earlier releases.
const clusterPrefix = reserved + "cluster/"

func isClusterID(key string) bool { return strings.HasPrefix(key, clusterPrefix) }

// ClusterKey returns the key of a cluster ID.
func ClusterKey(id string) string { return clusterPrefix + id }

// ClusterIDs returns the first n cluster IDs of the store.
func (s *Store) ClusterIDs(n int) (ids []string) {
	s.Each(clusterPrefix, "", func(e *Entry) bool {
		ids = append(ids, strings.TrimPrefix(e.Key, clusterPrefix))
		return len(ids) < n
	})
	return ids
}

// Reset forgets the cluster: all entries but those that keep accepts, their history and the presence.
// Watchers get all entries again.
func (s *Store) Reset(now time.Time, keep func(*Entry) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var gone []*Entry
	s.each("", "", func(e *Entry) bool {
		if isClusterID(e.Key) || !keep(e) {
			gone = append(gone, e)
		}
		return true
	})
	for _, e := range gone {
		s.remove(e)
	}
	s.presence, s.witness, s.expired, s.old = Presence{Since: now}, witness{}, 0, superseded{}
	s.arrivals = arrivals{}
	s.unsaved.reset()
	s.changes.skip()
}
