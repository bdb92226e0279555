package main

import (
	"context"
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
)

// This file lists names for completion and for suggestions. After an error, a list is empty.

func nodeNames(ctx context.Context, cl *client.Client, _ string) []string {
	members, _ := listMembers(ctx, cl)
	return memberNames(members)
}

func serviceNames(list []memberService) (names []string) {
	for _, s := range list {
		names = append(names, s.Name)
	}
	return names
}

// anyServiceNames returns the services of all members, and the external ones.
func anyServiceNames(ctx context.Context, cl *client.Client, _ string) []string {
	nodes, _, _ := cl.Nodes(ctx)
	return serviceNames(decideServices(nodes, ""))
}

func instanceIDs(list []api.LocalService) (ids []string) {
	for _, s := range list {
		ids = append(ids, s.ID)
	}
	return ids
}

func ownInstanceIDs(ctx context.Context, cl *client.Client, _ string) []string {
	services, _ := cl.Services(ctx)
	return instanceIDs(services)
}

func keyNames(ctx context.Context, cl *client.Client, prefix string) (keys []string) {
	const withValues = false
	entries, _ := cl.KVList(ctx, prefix, withValues)
	for _, e := range entries {
		keys = append(keys, e.Key)
	}
	return keys
}

func rolloutKeys(ctx context.Context, cl *client.Client, _ string) (keys []string) {
	list, _ := cl.RolloutList(ctx, "")
	for _, r := range list {
		keys = append(keys, r.Key)
	}
	return keys
}

func tagNames(ctx context.Context, cl *client.Client, _ string) []string {
	tags, _ := ownTags(ctx, cl)
	return slices.Collect(maps.Keys(tags))
}
