package source

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/lbsync/internal/adapter"
	"github.com/gossip/gossip/lbsync/internal/config"
	"github.com/gossip/gossip/lbsync/internal/route"
)

// This file reads and creates the entries that name the owners of routes.

// ownersPerWrite limits the entries in one request.
const ownersPerWrite = 64

// NewOwners returns Entries for the owners. They stay unknown unless the token may read all.
func NewOwners() *Entries {
	return NewEntries([]string{route.Prefix}, adapter.Read{Key: route.Prefix, Prefix: true})
}

// ReadOwners asks the agent for the present entries.
func ReadOwners(ctx context.Context, cfg config.Source) ([]api.Entry, error) {
	c, err := client.Dial(ctx, clientConfig(cfg))
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()

	if err := c.CheckEntries(ctx, route.Prefix, true); err != nil {
		return nil, err
	}
	return c.KVList(ctx, route.Prefix, true)
}

// ReadDeletions returns when the entries of owners were deleted, by route. It returns none to a token
// that may not read them: such a token cannot create an entry either.
func ReadDeletions(ctx context.Context, cfg config.Source) (map[string]time.Time, error) {
	c, err := client.Dial(ctx, clientConfig(cfg))
	if err != nil {
		return nil, err
	}
	defer func() { _ = c.Close() }()

	const stale = true // the caller has judged whether the agent can be trusted
	list, err := c.KVDeletions(ctx, route.Prefix, stale)
	if err != nil && !errors.Is(err, client.ErrAuth) {
		return nil, err
	}

	deleted := make(map[string]time.Time, len(list))
	for _, e := range list {
		deleted[strings.TrimPrefix(e.Key, route.Prefix)] = e.Time
	}
	return deleted, nil
}

// CreateOwners creates an entry for each route in owners, and never changes one. It returns the
// errors by route. An entry that only this agent has counts as written.
func CreateOwners(ctx context.Context, cfg config.Source, owners map[string]string) map[string]error {
	failed := map[string]error{}
	fail := func(routes []string, err error) {
		for _, name := range routes {
			failed[name] = err
		}
	}

	all := slices.Sorted(maps.Keys(owners))
	c, err := client.Dial(ctx, clientConfig(cfg))
	if err != nil {
		fail(all, err)
		return failed
	}
	defer func() { _ = c.Close() }()

	create := func(routes ...string) error {
		req := api.KVWriteRequest{NoWait: true}
		for _, name := range routes {
			req.Writes = append(req.Writes, api.KVWrite{Key: route.Prefix + name, Value: []byte(owners[name]), If: new(uint64)})
		}
		_, err := c.KVChange(ctx, req)
		return err
	}
	for batch := range slices.Chunk(all, ownersPerWrite) {
		err := create(batch...)
		switch {
		case err == nil:
		case len(batch) == 1 || errors.Is(err, client.ErrAuth) || errors.Is(err, api.ErrWriteRate):
			fail(batch, err)
		default: // a request fails as a whole, also for one protected key
			for _, name := range batch {
				if err := create(name); err != nil {
					failed[name] = err
				}
			}
		}
	}
	return failed
}
