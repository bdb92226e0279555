package client

import (
	"context"
	"slices"

	"github.com/gossip/gossip/agent/api"
)

// Backup returns what a backup has besides KVExport and TokenExport.
func (c *Client) Backup(ctx context.Context, req api.BackupRequest) (api.BackupResponse, error) {
	return call[api.BackupResponse](ctx, c, api.CommandBackup, req)
}

// KVDeletions returns the deleted keys below a prefix that the agent remembers, with the versions of
// their deletions. stale is as in KVExport.
func (c *Client) KVDeletions(ctx context.Context, prefix string, stale bool) ([]api.Entry, error) {
	req := api.KVListRequest{Key: prefix, Prefix: true, NoData: true, Export: true, Stale: stale, Deletions: true}
	list, err := c.kvList(ctx, req)
	// An agent that does not know the option lists its entries.
	return slices.DeleteFunc(list, func(e api.Entry) bool { return !e.Deleted }), err
}

// KVReaders lists the entry handlers and templates of all members.
func (c *Client) KVReaders(ctx context.Context, req api.KVReadersRequest) (api.KVReadersResponse, error) {
	return call[api.KVReadersResponse](ctx, c, api.CommandKVReaders, req)
}

// KVRestore adds the entries of a backup with their versions.
func (c *Client) KVRestore(ctx context.Context, req api.KVRestoreRequest) (api.KVRestoreResponse, error) {
	return call[api.KVRestoreResponse](ctx, c, api.CommandKVRestore, req)
}
