package cli

import (
	"context"
	"fmt"

	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/x/entrykey"
)

// CheckNewKey returns an error if a write would create a key that entrykey.CheckNew refuses. It asks
// the agent only about such keys.
func CheckNewKey(ctx context.Context, cl *client.Client, key string) error {
	refusal := entrykey.CheckNew(key)
	if refusal == nil {
		return nil
	}

	_, exists, err := cl.KVGet(ctx, key)
	switch {
	case err != nil:
		return fmt.Errorf("nothing was changed: %w; cannot tell whether the key exists already: %w", refusal, err)
	case !exists:
		return fmt.Errorf("nothing was changed: %w", refusal)
	}
	return nil
}
