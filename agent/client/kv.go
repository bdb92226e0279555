package client

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
)

// KVWrite changes entries of the key-value store, all or none. The agent sends them to all others.
// A write that no other member has confirmed is no error of the call: check the response's Err.
func (c *Client) KVWrite(ctx context.Context, writes ...api.KVWrite) (api.KVWriteResponse, error) {
	return c.KVChange(ctx, api.KVWriteRequest{Writes: writes})
}

// KVChange is KVWrite with the options of the request. If the agent would ignore KVWrite.Protect,
// nothing is written, and the error is that of KVProtect.
func (c *Client) KVChange(ctx context.Context, req api.KVWriteRequest) (api.KVWriteResponse, error) {
	if i := slices.IndexFunc(req.Writes, func(w api.KVWrite) bool { return w.Protect }); i >= 0 {
		// This read only tests whether the agent knows protected keys.
		if _, err := c.KVProtected(ctx, api.KVProtectedRequest{Prefix: req.Writes[i].Key, Stale: true}); err != nil {
			return api.KVWriteResponse{}, err
		}
	}
	return call[api.KVWriteResponse](ctx, c, api.CommandKVWrite, req)
}

// KVProtect marks a key that only rollouts may change, or removes the mark. Other changes of such a
// key fail with api.ErrProtected.
func (c *Client) KVProtect(ctx context.Context, req api.KVProtectRequest) (api.KVProtectResponse, error) {
	return call[api.KVProtectResponse](ctx, c, api.CommandKVProtect, req)
}

// KVProtected lists protected keys.
func (c *Client) KVProtected(ctx context.Context, req api.KVProtectedRequest) ([]string, error) {
	resp, err := call[api.KVProtectedResponse](ctx, c, api.CommandKVProtected, req)
	return resp.Keys, err
}

// KVRoom checks whether writes would fit into the store.
func (c *Client) KVRoom(ctx context.Context, req api.KVRoomRequest) (api.KVRoomResponse, error) {
	return call[api.KVRoomResponse](ctx, c, api.CommandKVRoom, req)
}

// withValues makes empty values differ from absent ones, which are null in JSON.
func withValues(entries []api.Entry) []api.Entry {
	for i, e := range entries {
		if e.Value == nil && !e.Deleted {
			entries[i].Value = []byte{}
		}
	}
	return entries
}

// KVGet returns an entry. ok is false if the key does not exist.
func (c *Client) KVGet(ctx context.Context, key string) (e api.Entry, ok bool, err error) {
	return c.kvGet(ctx, api.KVListRequest{Key: key})
}

// KVGetStable is KVGet for the value that all agents have, also if this one has the candidate of a rollout.
func (c *Client) KVGetStable(ctx context.Context, key string) (e api.Entry, ok bool, err error) {
	return c.kvGet(ctx, api.KVListRequest{Key: key, Stable: true})
}

func (c *Client) kvGet(ctx context.Context, req api.KVListRequest) (e api.Entry, ok bool, err error) {
	resp, err := call[api.KVListResponse](ctx, c, api.CommandKVList, req)
	if err != nil || len(resp.Entries) == 0 {
		return api.Entry{}, false, err
	}
	return withValues(resp.Entries)[0], true, nil
}

// KVList returns all entries whose keys begin with prefix, sorted by key. Without data, it leaves out the values.
// It lacks the keys outside the scope of the token: see CheckEntries.
func (c *Client) KVList(ctx context.Context, prefix string, data bool) ([]api.Entry, error) {
	return c.kvList(ctx, api.KVListRequest{Key: prefix, Prefix: true, NoData: !data})
}

// KVListStable is KVList with the values that KVGetStable returns.
func (c *Client) KVListStable(ctx context.Context, prefix string) ([]api.Entry, error) {
	return c.kvList(ctx, api.KVListRequest{Key: prefix, Prefix: true, Stable: true})
}

func (c *Client) kvList(ctx context.Context, req api.KVListRequest) ([]api.Entry, error) {
	var entries []api.Entry
	for page, err := range c.kvPages(ctx, req) {
		entries = append(entries, page...)
		if err != nil {
			return entries, err
		}
	}
	return entries, nil
}

// KVExport is KVList for a backup, a few MiB at a time. Without stale, it ends with an error if the agent
// may lack entries of its cluster.
func (c *Client) KVExport(ctx context.Context, prefix string, stale bool) iter.Seq2[[]api.Entry, error] {
	return c.kvPages(ctx, api.KVListRequest{Key: prefix, Prefix: true, Export: true, Stale: stale})
}

// kvPages yields the entries of a list, one response at a time. It ends after the first error.
func (c *Client) kvPages(ctx context.Context, first api.KVListRequest) iter.Seq2[[]api.Entry, error] {
	return func(yield func([]api.Entry, error) bool) {
		req := first
		for {
			resp, err := call[api.KVListResponse](ctx, c, api.CommandKVList, req)
			if !req.NoData {
				withValues(resp.Entries)
			}
			if !yield(resp.Entries, err) {
				return
			}

			lastPage := !resp.More || len(resp.Entries) == 0
			if err != nil || lastPage {
				return
			}
			req.After = resp.Entries[len(resp.Entries)-1].Key
		}
	}
}

// KVHistory returns the latest versions of an entry that the agent has seen, newest first.
func (c *Client) KVHistory(ctx context.Context, key string) ([]api.Entry, error) {
	resp, err := call[api.KVHistoryResponse](ctx, c, api.CommandKVHistory, api.KVHistoryRequest{Key: key})
	return withValues(resp.Entries), err
}

// KVStatus compares an entry, or with an empty key the whole store, on all members.
func (c *Client) KVStatus(ctx context.Context, req api.KVStatusRequest) (api.KVStatusResponse, error) {
	if _, ok := ctx.Deadline(); !ok { // the wait can be longer than the usual time limit
		var cancel context.CancelFunc
		wait := min(max(req.Wait, 0), api.MaxReceiptWait)
		ctx, cancel = context.WithTimeout(ctx, wait+slowFactor*c.timeout)
		defer cancel()
	}
	return call[api.KVStatusResponse](ctx, c, api.CommandKVStatus, req)
}

// KVFreeze stops the writes of users in the whole cluster, or allows them again.
func (c *Client) KVFreeze(ctx context.Context, frozen bool, reason string) error {
	_, err := call[api.Done](ctx, c, api.CommandKVFreeze, api.KVFreezeRequest{Frozen: frozen, Reason: reason})
	return err
}

// KVWatch follows the entries whose keys begin with prefix until ctx ends, the connection is lost, or
// f returns an error. It first calls f with all entries, then with changes, deletions included. If all
// is true, keys that are not among the entries do not exist: at the start, and after changes were
// missed. The connection cannot be used for anything else in the meantime.
func (c *Client) KVWatch(ctx context.Context, prefix string, f func(entries []api.Entry, all bool) error) error {
	req := api.KVWatchRequest{Prefix: prefix, Wait: c.timeout}
	for {
		resp, err := call[api.KVWatchResponse](ctx, c, api.CommandKVWatch, req)
		if err != nil {
			return err
		}
		req.Agent = resp.Agent
		req.Position = resp.Position

		if resp.Resync {
			// The agent does not know the changes since the last position, so list all entries.
			const withData = true
			if resp.Changes, err = c.KVList(ctx, prefix, withData); err != nil {
				return err
			}
		}
		if resp.Resync || len(resp.Changes) > 0 {
			if err := f(withValues(resp.Changes), resp.Resync); err != nil {
				return err
			}
		}
	}
}

// FollowEntries keeps a list of the entries whose keys begin with prefix, sorted by key, and calls f
// after each change. It connects again when the connection is lost. It returns when ctx ends, or if
// the agent does not know the command or rejects the token. failed is called with the reason of each
// other failure, and may be nil.
func FollowEntries(ctx context.Context, cfg Config, prefix string, f func([]api.Entry), failed func(error)) error {
	backoff := DefaultMinBackoff
	for {
		err := followEntries(ctx, cfg, prefix, func(entries []api.Entry) {
			backoff = DefaultMinBackoff
			f(entries)
		})
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, ErrUnsupported), errors.Is(err, ErrAuth):
			return err
		case failed != nil:
			failed(err)
		}

		select {
		case <-time.After(backoff):
		case <-ctx.Done():
			// The next attempt fails at once, and ends the loop.
		}
		backoff = min(2*backoff, DefaultMaxBackoff)
	}
}

// followEntries is FollowEntries for one connection.
func followEntries(ctx context.Context, cfg Config, prefix string, f func([]api.Entry)) error {
	c, err := Dial(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()

	var list []api.Entry
	return c.KVWatch(ctx, prefix, func(changes []api.Entry, all bool) error {
		if all {
			list = changes
		} else {
			list = mergeEntries(list, changes)
		}
		f(list)
		return nil
	})
}

// mergeEntries returns a new list with the changes.
func mergeEntries(list, changes []api.Entry) []api.Entry {
	list = slices.Clone(list)
	for _, e := range changes {
		i, found := slices.BinarySearchFunc(list, e.Key, func(e api.Entry, key string) int {
			return strings.Compare(e.Key, key)
		})
		switch {
		case e.Deleted && found:
			list = slices.Delete(list, i, i+1)
		case e.Deleted:
			// The key is not in the list, so there is nothing to delete.
		case found:
			list[i] = e
		default:
			list = slices.Insert(list, i, e)
		}
	}
	return list
}

// ClusterAdopt makes the agent put its entries into a file, and take the other store of its cluster.
func (c *Client) ClusterAdopt(ctx context.Context, req api.ClusterRequest) (api.ClusterAdoptResponse, error) {
	return call[api.ClusterAdoptResponse](ctx, c, api.CommandClusterAdopt, req)
}

// ClusterMerge merges the store of the agent with the other store of its cluster.
func (c *Client) ClusterMerge(ctx context.Context, req api.ClusterRequest) (api.ClusterMergeResponse, error) {
	return call[api.ClusterMergeResponse](ctx, c, api.CommandClusterMerge, req)
}
