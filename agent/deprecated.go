package agent

import (
	"context"

	"github.com/gossip/gossip/agent/api"
)

// InstallKey adds a gossip key, in standard base64, to the keyring of every member.
//
// Deprecated: Use [Agent.Keys] with [api.CommandInstallKey].
func (a *Agent) InstallKey(ctx context.Context, key string) (api.KeyResponse, error) {
	return a.Keys(ctx, api.CommandInstallKey, key)
}

// UseKey makes all members encrypt with an installed key.
//
// Deprecated: Use [Agent.Keys] with [api.CommandUseKey].
func (a *Agent) UseKey(ctx context.Context, key string) (api.KeyResponse, error) {
	return a.Keys(ctx, api.CommandUseKey, key)
}

// RemoveKey removes a key from the keyring of every member.
//
// Deprecated: Use [Agent.Keys] with [api.CommandRemoveKey].
func (a *Agent) RemoveKey(ctx context.Context, key string) (api.KeyResponse, error) {
	return a.Keys(ctx, api.CommandRemoveKey, key)
}

// ListKeys returns for each key how many members have it.
//
// Deprecated: Use [Agent.Keys] with [api.CommandListKeys].
func (a *Agent) ListKeys(ctx context.Context) (api.KeyResponse, error) {
	return a.Keys(ctx, api.CommandListKeys, "")
}
