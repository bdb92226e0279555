package client

import (
	"context"

	"github.com/gossip/gossip/agent/api"
)

// Backup returns what a backup has besides KVExport and TokenExport.
func (c *Client) Backup(ctx context.Context, req api.BackupRequest) (api.BackupResponse, error) {
	return call[api.BackupResponse](ctx, c, api.CommandBackup, req)
}

// KVReaders lists the entry handlers and templates of all members.
func (c *Client) KVReaders(ctx context.Context, req api.KVReadersRequest) (api.KVReadersResponse, error) {
	return call[api.KVReadersResponse](ctx, c, api.CommandKVReaders, req)
}

// KVRestore adds the entries of a backup with their versions.
func (c *Client) KVRestore(ctx context.Context, req api.KVRestoreRequest) (api.KVRestoreResponse, error) {
	return call[api.KVRestoreResponse](ctx, c, api.CommandKVRestore, req)
}
