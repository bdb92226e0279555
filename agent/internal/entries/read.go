package entries

import (
	"context"
	"errors"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

const (
	// maxKVResponse is about how many bytes of values one response has.
	maxKVResponse = 4 << 20
	// listPart is the same for a list, which all clients may read at once.
	listPart = 1 << 20
)

// Values for the parameter data of ToAPI.
const (
	withValue    = true
	withoutValue = false
)

// ToAPI converts an entry for RPC. It includes the value only if data is true.
func ToAPI(e *kv.Entry, data bool) api.Entry {
	out := api.Entry{
		Key:      e.Key,
		Size:     len(e.Value),
		Version:  uint64(e.Version),
		Created:  uint64(e.Created),
		Time:     e.Version.Time(),
		Previous: uint64(e.Previous),
		Writer:   e.Writer,
		Flags:    e.Flags,
		Deleted:  e.Deleted,
	}
	if data {
		out.Value = e.Value
		if e.Value == nil && !e.Deleted {
			out.Value = []byte{} // nil is null in JSON
		}
	}
	return out
}

// List reads one entry, or those below a prefix. It returns an error instead of a result that may
// be incomplete, unless req.Stale is set. So until the store is ready, it returns only single
// entries that exist. An isolated agent also returns lists, unless they are empty or for an export.
func (s *Store) List(_ context.Context, req api.KVListRequest) (api.KVListResponse, error) {
	// The store may be that of another cluster. While this is undecided, reading requires req.Stale.
	// In a known conflict, it requires both req.Stale and req.Export.
	if err := s.admission.readable(req.Key); err != nil {
		refusedInConflict := errors.Is(err, api.ErrStoreConflict) && !req.Export
		if !req.Stale || refusedInConflict {
			return api.KVListResponse{}, err
		}
	}
	req.Stable = req.Stable || req.Export // an export omits the values that a rollout is trying

	// Check before reading, because entries arrive in the meantime.
	unsyncedErr := s.Synced()
	unsyncedOrIsolatedErr := s.checkReachable()
	resp := s.list(req)
	if req.Stale {
		return resp, nil // the client accepts whatever this agent has
	}

	// An empty result or an export claims that the cluster has nothing else.
	foundNothing := len(resp.Entries) == 0
	if unsyncedOrIsolatedErr != nil && (foundNothing || req.Export) {
		return api.KVListResponse{}, unsyncedOrIsolatedErr
	}

	// Until the store is synced, some keys below a prefix may not have arrived.
	if unsyncedErr != nil && req.Prefix {
		return api.KVListResponse{}, unsyncedErr
	}

	// Keys of users may be absent only because they did not fit into this store.
	foundSingleKey := !req.Prefix && !foundNothing
	if !foundSingleKey && !kv.Reserved(req.Key) {
		if err := s.replicator.Lack(); err != nil {
			return api.KVListResponse{}, err
		}
	}
	return resp, nil
}

// list reads one entry, or the next page of the entries below a prefix, whether or not the store is
// ready. A page begins after the key req.After, and has about listPart bytes, but at least one entry.
// resp.Index is a number that rises with each change of the key or prefix.
func (s *Store) list(req api.KVListRequest) api.KVListResponse {
	entries := s.reader(req.Stable)
	resp := api.KVListResponse{Entries: []api.Entry{}}
	if !req.Prefix {
		index := s.listIndex(req)
		if e := entries.Get(req.Key); e != nil {
			resp.Index = index
			if !e.Deleted {
				resp.Entries = append(resp.Entries, ToAPI(e, !req.NoData))
			}
		}
		return resp
	}

	// Only the first page has the index. It is read before the entries, so that a client that waits
	// for a higher index misses no change.
	if req.After == "" {
		resp.Index = s.listIndex(req)
	}

	const entryOverhead = 100 // bytes that an entry counts besides its key and value
	size := 0
	entries.Each(req.Key, req.After, func(e *kv.Entry) bool {
		if e.Deleted != req.Deletions {
			return true
		}
		// An export includes the hidden keys that users write, such as external services.
		exported := req.Export && !kv.Reserved(e.Key)
		if kv.Hidden(req.Key, e.Key) && !exported {
			return true
		}

		size += len(e.Key) + entryOverhead
		if !req.NoData {
			size += len(e.Value)
		}
		resp.More = size > listPart && len(resp.Entries) > 0
		if resp.More {
			return false
		}
		resp.Entries = append(resp.Entries, ToAPI(e, !req.NoData))
		return true
	})
	return resp
}

func (s *Store) listIndex(req api.KVListRequest) uint64 {
	if req.Stable {
		return uint64(s.kv.Index(new(kv.Index), req.Key, req.Prefix))
	}
	return s.IndexOf(req.Key, req.Prefix).Value()
}

// Await waits for changes below a prefix after req.Position, and returns them with the new
// position. After req.Wait it returns none. If the changes since that position are not known, it
// sets Resync: the client must then list the entries.
func (s *Store) Await(ctx context.Context, req api.KVWatchRequest) (api.KVWatchResponse, error) {
	if err := s.admission.readable(req.Prefix); err != nil {
		return api.KVWatchResponse{}, err
	}

	// A position counts the changes since the agent started, so it is void after a restart. s.run is
	// a random number that identifies this run of the agent.
	resp := api.KVWatchResponse{Agent: s.run, Position: s.kv.Changes()}
	if req.Agent != s.run || req.Position > resp.Position {
		resp.Resync = true
		return resp, nil
	}

	if req.Wait <= 0 || req.Wait > api.MaxKVWait {
		req.Wait = api.MaxKVWait
	}
	ctx, cancel := context.WithTimeout(ctx, req.Wait)
	defer cancel()
	// The wait also ends when the store stops.
	defer context.AfterFunc(s.life, cancel)()

	w := s.Watch(req.Prefix)
	w.MaxBytes = maxKVResponse
	w.Continue(req.Position)
	for len(resp.Changes) == 0 {
		changes, fellBehind, waitErr := w.Next(ctx)
		resp.Position = w.Position()
		resp.Resync = fellBehind
		if fellBehind || waitErr != nil {
			break
		}
		for _, e := range changes {
			if !kv.Hidden(req.Prefix, e.Key) {
				resp.Changes = append(resp.Changes, ToAPI(e, withValue))
			}
		}
	}
	return resp, nil
}

// History returns the latest versions of an entry.
func (s *Store) History(_ context.Context, req api.KVHistoryRequest) (api.KVHistoryResponse, error) {
	resp := api.KVHistoryResponse{Entries: []api.Entry{}}
	if err := s.admission.readable(req.Key); err != nil {
		return resp, err
	}
	// An unknown key proves nothing while the store may lack entries of its cluster.
	if err := s.checkNoneMissing(); err != nil && s.kv.Get(req.Key) == nil {
		return resp, err
	}

	var saved []*kv.Entry
	if s.file != nil {
		var err error
		if saved, err = s.file.History(req.Key); err != nil {
			return resp, err
		}
	}
	for _, e := range s.kv.History(req.Key, saved...) {
		resp.Entries = append(resp.Entries, ToAPI(e, withValue))
	}
	return resp, nil
}
