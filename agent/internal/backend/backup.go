package backend

import (
	"context"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
)

// This file gives a backup its secrets, and takes back its entries.
// agent/internal/cli/storecmd/backup.go writes the file that only its owner can read, which
// agent/cmd/gossip/testdata/backup_restore.txtar tests.

// Backup returns the identity and the secrets of the cluster. With req.Saved, it first waits until
// the entries are on disk.
func (s Session) Backup(ctx context.Context, req api.BackupRequest) (api.BackupResponse, error) {
	if err := s.allow(access.See, access.Keys, ""); err != nil {
		return api.BackupResponse{}, err
	}

	cfg := &s.b.cfg
	files := s.b.credentials.Load()
	if req.Saved {
		if err := cfg.Entries.AwaitSaved(ctx); err != nil {
			return api.BackupResponse{}, err
		}
	}

	store := cfg.Entries.Admission().Entries()
	persistent, _ := cfg.Entries.Saved()
	resp := api.BackupResponse{
		Node:          cfg.Self,
		Cluster:       cfg.ClusterName,
		Keys:          cfg.Cluster.Keys().Own(),
		Blank:         store.Blank(),
		Volatile:      !persistent,
		ClusterTokens: files.ClusterTokens,
		TokensFile:    files.Tokens,
		Waiting:       cfg.Entries.Unfounded(),
		KeepsVersions: true,
	}
	for _, id := range store.IDs() {
		resp.Stores = append(resp.Stores, id.Name)
	}

	tokens, err := s.b.fileTokens()
	resp.FileTokens = access.FileRecords(tokens)
	if err != nil {
		resp.TokensFileError = err.Error()
	}

	// Nothing has changed, but the audit log also records who has read the secrets.
	return resp, s.logChange("secrets-read", nil)
}

// KVRestore adds the entries, deletions, protections and tokens of a backup with their versions.
func (s Session) KVRestore(ctx context.Context, req api.KVRestoreRequest) (resp api.KVRestoreResponse, err error) {
	for _, kind := range []access.Kind{access.Store, access.Tokens} {
		if err := s.allow(access.Change, kind, ""); err != nil {
			return resp, err
		}
	}
	if len(req.Entries)+len(req.Deletions) == 0 {
		return resp, nil
	}

	var writes []api.KVWrite
	for _, e := range req.Entries {
		writes = append(writes, api.KVWrite{Key: e.Key, Value: e.Value})
	}
	for _, e := range req.Deletions {
		writes = append(writes, api.KVWrite{Key: e.Key, Delete: true})
	}

	// Some key prefixes have an owner: a part of the agent that reads them, and may refuse a value.
	keys := make([]string, len(writes))
	for i, w := range writes {
		keys[i] = w.Key
		if err := s.askOwners(w); err != nil {
			return resp, err
		}
	}

	resp, err = s.b.cfg.Entries.Restore(ctx, req)
	// Return only when the owners and the cache of tokens have seen the new entries.
	s.b.awaitOwners(writes)
	s.b.tokens.catchUp()
	return resp, s.logChange("kv-restore", err, keys...)
}
