package statuscmd

import (
	"context"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// readPlain returns problems.Stores.Plain: for each key that is the only one whose handler fails on
// a member, whether it is a plain key.
func readPlain(ctx context.Context, cl *client.Client, members []api.KVMember) map[string]bool {
	plain := map[string]bool{}
	for _, m := range members {
		if _, known := plain[m.FailingKey]; !known && m.Failing == 1 {
			plain[m.FailingKey] = isPlainKey(ctx, cl, m.FailingKey)
		}
	}
	return plain
}

// isPlainKey reports whether a key exists, has no rollouts, and is not protected. A key that cannot
// be examined is not plain.
func isPlainKey(ctx context.Context, cl *client.Client, key string) bool {
	const withValue = false
	if _, exists, err := readEntry(ctx, cl, key, withValue); err != nil || !exists { // an agent may have shortened the key
		return false
	}
	if rollouts, err := cl.RolloutList(ctx, key); err != nil || len(rollouts) > 0 {
		return false
	}
	protected, err := cl.KVProtected(ctx, api.KVProtectedRequest{})
	return err == nil && !slices.Contains(protected, key)
}
