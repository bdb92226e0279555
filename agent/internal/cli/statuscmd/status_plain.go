package statuscmd

import (
	"context"
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/system/pipeline"
)

// readPlain returns problems.Stores.Plain: for each key that is the only one whose handler fails on
// a member, whether it is a plain key.
func readPlain(ctx context.Context, cl *client.Client, members []api.KVMember) map[string]bool {
	plain := map[string]bool{}
	for _, m := range members {
		if m.Failing == 1 {
			plain[m.FailingKey] = false
		}
	}

	keys := slices.Collect(maps.Keys(plain))
	results, _ := pipeline.Map(keys, func(key string) (bool, error) { return isPlainKey(ctx, cl, key), nil })
	for n, key := range keys {
		plain[key] = results[n]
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
	protected, err := cl.KVProtected(ctx, api.KVProtectedRequest{Prefix: key})
	return err == nil && !slices.Contains(protected, key)
}
