package backend

import (
	"context"
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/entries/kv"
)

// kindOf returns the kind of the entry with a key.
func kindOf(key string) access.Kind {
	switch {
	case kv.KindOf(key).Secret:
		return access.Tokens
	case strings.HasPrefix(key, kv.RolloutPrefix):
		return access.RolloutRecords
	case kv.Internal(key) && !kv.Reserved(key):
		return access.Externals
	case kv.Internal(key):
		return access.Records
	default:
		return access.Entries
	}
}

// allowReadKey checks that the caller may read a key.
func (s Session) allowReadKey(key string) error {
	return s.allow(access.See, kindOf(key), key)
}

// allowReadPrefix checks that the caller may read at least some of the keys below a prefix.
func (s Session) allowReadPrefix(prefix string) error {
	return s.allowSome(access.See, kindOf(prefix), prefix)
}

// allowRead checks a request that names either a key or a prefix.
func (s Session) allowRead(key string, isPrefix bool) error {
	if isPrefix {
		return s.allowReadPrefix(key)
	}
	return s.allowReadKey(key)
}

// allowValue checks that the caller may read a key and its value.
func (s Session) allowValue(key string) error {
	if err := s.allowReadKey(key); err != nil {
		return err
	}
	return s.allow(access.See, access.Values, key)
}

// allowValues is allowValue for at least some of the keys below a prefix. A caller that may read only
// releases is refused, because a template would conclude from such a list that all else was deleted.
func (s Session) allowValues(prefix string) error {
	if err := s.allowReadPrefix(prefix); err != nil {
		return err
	}
	return s.allowSome(access.See, access.Values, prefix)
}

func (s Session) visibleEntries(list []api.Entry) []api.Entry {
	return slices.DeleteFunc(list, func(e api.Entry) bool { return !s.sees(kindOf(e.Key), e.Key) })
}

// KVRoom checks whether writes would be accepted, without making them. It also returns the rollouts
// of their keys. For a key that would be changed and newly protected, it lists the members that
// have a handler or template for it.
func (s Session) KVRoom(ctx context.Context, req api.KVRoomRequest) (api.KVRoomResponse, error) {
	if err := s.allowSome(access.Change, access.Entries, ""); err != nil {
		return api.KVRoomResponse{}, err
	}
	keys := make([]string, len(req.Sizes))
	for i, size := range req.Sizes {
		keys[i] = size.Key
	}
	if err := s.allowWrite(keys, req.Force); err != nil {
		return api.KVRoomResponse{}, err
	}

	resp, err := s.b.cfg.Entries.Room(req)
	rollouts := s.b.cfg.Deploys.Keys()
	var newlyProtected []string
	for i, c := range resp.Changes {
		runningID, hasRollouts := rollouts[c.Key] // the ID is empty if all rollouts of the key have ended
		resp.Changes[i].Rollout = runningID
		resp.Changes[i].RolledOut = hasRollouts && runningID == ""

		wouldProtect := req.Sizes[i].Protect && !c.Protected
		wouldChange := c.Change != ""
		if wouldProtect && wouldChange {
			newlyProtected = append(newlyProtected, c.Key)
		}
	}
	if len(newlyProtected) > 0 {
		resp.Readers = s.b.cfg.Deploys.Readers(ctx, newlyProtected)
	}
	return resp, err
}

// allowList checks a list. An export must be complete, so the caller must be allowed to read all of it.
func (s Session) allowList(req api.KVListRequest) error {
	if req.Deletions {
		if err := s.allowAll(access.See, access.Deleted, req.Key); err != nil {
			return err
		}
	}
	if !req.Whole && !req.Export {
		switch {
		case req.NoData:
			return s.allowRead(req.Key, req.Prefix)
		case req.Prefix:
			return s.allowValues(req.Key)
		default:
			return s.allowValue(req.Key)
		}
	}
	if err := s.allowAll(access.See, kindOf(req.Key), req.Key); err != nil {
		return err
	}
	if err := s.allowAll(access.See, access.Values, req.Key); err != nil {
		return err
	}

	// An export of the whole store includes external services and failover rules.
	if req.Export && req.Key == "" {
		return s.allowAll(access.See, access.Externals, kv.ExternalPrefix, kv.FailoverPrefix)
	}
	return nil
}

// KVList returns one page of the entries that the caller may read.
func (s Session) KVList(ctx context.Context, req api.KVListRequest) (api.KVListResponse, error) {
	if err := s.allowList(req); err != nil {
		return api.KVListResponse{}, err
	}

	// Clients continue at the last key of a page, so only the last page may be empty. If all
	// entries of a page are hidden from the caller, read the next page. The response keeps the
	// store's change index from the first read.
	resp, err := s.b.cfg.Entries.List(ctx, req)
	firstIndex := resp.Index
	for err == nil && len(resp.Entries) > 0 {
		req.After = resp.Entries[len(resp.Entries)-1].Key
		resp.Entries = s.visibleEntries(resp.Entries)
		if len(resp.Entries) > 0 || !resp.More {
			break
		}
		resp, err = s.b.cfg.Entries.List(ctx, req)
		resp.Index = firstIndex
	}

	s.b.describeKeys(resp.Entries)
	return resp, err
}

// KVWatch waits for changes of entries.
func (s Session) KVWatch(ctx context.Context, req api.KVWatchRequest) (api.KVWatchResponse, error) {
	if err := s.allowValues(req.Prefix); err != nil {
		return api.KVWatchResponse{}, err
	}
	return s.awaitChanges(ctx, req)
}

// KVWatchKeys is KVWatch without the values.
func (s Session) KVWatchKeys(ctx context.Context, req api.KVWatchRequest) (api.KVWatchResponse, error) {
	if err := s.allowReadPrefix(req.Prefix); err != nil {
		return api.KVWatchResponse{}, err
	}
	resp, err := s.awaitChanges(ctx, req)
	for i := range resp.Changes {
		resp.Changes[i].Value = nil
	}
	return resp, err
}

func (s Session) awaitChanges(ctx context.Context, req api.KVWatchRequest) (api.KVWatchResponse, error) {
	resp, err := s.b.cfg.Entries.Await(ctx, req)
	resp.Changes = s.visibleEntries(resp.Changes)
	s.b.describeKeys(resp.Changes)
	return resp, err
}

// KVIndex returns the index of a key or a prefix, for blocking queries.
func (s Session) KVIndex(key string, prefix bool) (EntryIndex, error) {
	if err := s.allowRead(key, prefix); err != nil {
		return EntryIndex{}, err
	}
	return s.b.cfg.Entries.IndexOf(key, prefix), nil
}

// KVHistory returns the latest versions of an entry.
func (s Session) KVHistory(ctx context.Context, req api.KVHistoryRequest) (api.KVHistoryResponse, error) {
	if err := s.allowValue(req.Key); err != nil {
		return api.KVHistoryResponse{}, err
	}
	resp, err := s.b.cfg.Entries.History(ctx, req)
	resp.Entries = slices.DeleteFunc(resp.Entries, func(e api.Entry) bool {
		return !e.Deleted && !s.seesVersion(e.Key, e.Version)
	})
	s.b.describeKeys(resp.Entries[:min(len(resp.Entries), 1)]) // only the present version
	return resp, err
}

// seesVersion reports whether the caller may read a value, which may be from before a deletion.
func (s Session) seesVersion(key string, version uint64) bool {
	if s.sees(access.Deleted, key) {
		return true
	}
	now := s.b.cfg.Entries.Stored(key)
	return now != nil && !now.Deleted && version >= now.Created
}

// hidden replaces the command line of a handler.
const hidden = "(hidden)"

// KVStatus compares what the members have with what this agent has.
//
// For 'gossip kv verify', it proves that all earlier writes have arrived. It does not require one
// state on all members at the same time: with distant members, that would fail in a healthy cluster
// at a few writes per second.
func (s Session) KVStatus(ctx context.Context, req api.KVStatusRequest) (api.KVStatusResponse, error) {
	if err := s.allowReadKey(req.Key); err != nil {
		return api.KVStatusResponse{}, err
	}
	resp, err := s.b.kvStatus(ctx, req)
	if err == nil {
		err = s.addRollout(ctx, req.Key, &resp)
	}
	if !s.sees(access.Diagnoses, "") {
		for i := range resp.Members {
			resp.Members[i].DNS = nil // the texts can name any service
		}
	}
	if !s.sees(access.Handlers, req.Key) {
		for _, m := range resp.Members {
			for i := range m.Handlers {
				m.Handlers[i].Command = hidden
				m.Handlers[i].Output = ""
			}
		}
	}
	return resp, err
}

// KVFreeze stops the writes of users on all agents, or allows them again.
func (s Session) KVFreeze(ctx context.Context, req api.KVFreezeRequest) (api.Done, error) {
	if err := s.allow(access.Change, access.Store, ""); err != nil {
		return api.Done{}, err
	}
	resp, err := s.b.cfg.Entries.Freeze(ctx, req)
	if req.Frozen {
		return resp, s.logChange("kv-freeze", err)
	}
	return resp, s.logChange("kv-thaw", err)
}
