package entries

import (
	"context"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// This file stores the entries of a backup. restore/plan.go decides what a restore brings.

// Restore adds the entries of a backup with their versions, and sends them to the other members.
func (s *Store) Restore(ctx context.Context, req api.KVRestoreRequest) (resp api.KVRestoreResponse, err error) {
	if err := s.admission.awaitUsable(ctx); err != nil {
		return resp, err
	}

	var saved []kv.Entry
	for _, e := range req.Entries {
		entry := withVersions(e)
		entry.Value = e.Value
		entry.Flags = e.Flags
		saved = append(saved, entry)
	}
	for _, e := range req.Deletions {
		tombstone := withVersions(e)
		tombstone.Deleted = true
		saved = append(saved, tombstone)
	}

	added, err := s.admission.change(func() (added []*kv.Entry, err error) {
		added, resp.Newer, err = s.kv.Restore(s.cfg.Now(), req.Complete, saved)
		return added, err
	})
	s.replicator.Spread(added...)
	return resp, err
}

// withVersions returns an entry without a value that has the key, the versions and the writer of e.
func withVersions(e api.Entry) kv.Entry {
	return kv.Entry{
		Key:      e.Key,
		Writer:   e.Writer,
		Version:  kv.Version(e.Version),
		Created:  kv.Version(e.Created),
		Previous: kv.Version(e.Previous),
	}
}
