// Package lookup asks the agent for the lists that commands of several groups need, mostly for
// completion and for suggestions after a typo.
package lookup

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/client"
	"github.com/gossip/gossip/agent/internal/cli/describe"
	"github.com/gossip/gossip/agent/x/agentstatus"
)

// NodeNames returns the names of all members, or none after an error.
func NodeNames(ctx context.Context, cl *client.Client, _ string) []string {
	members, _ := ListMembers(ctx, cl)
	return MemberNames(members)
}

// ServiceNames returns the name of the service of each instance.
func ServiceNames(list []describe.MemberService) (names []string) {
	for _, s := range list {
		names = append(names, s.Name)
	}
	return names
}

// AnyServiceNames returns the services of all members, and the external ones, or none after an error.
func AnyServiceNames(ctx context.Context, cl *client.Client, _ string) []string {
	nodes, _, _ := cl.Nodes(ctx)
	return ServiceNames(describe.DecideServices(nodes, ""))
}

// InstanceIDs returns the ID of each instance.
func InstanceIDs(list []api.LocalService) (ids []string) {
	for _, s := range list {
		ids = append(ids, s.ID)
	}
	return ids
}

// OwnInstanceIDs returns the IDs of the agent's own instances, or none after an error.
func OwnInstanceIDs(ctx context.Context, cl *client.Client, _ string) []string {
	services, _ := cl.Services(ctx)
	return InstanceIDs(services)
}

// KeyNames returns the keys with a prefix, or none after an error.
func KeyNames(ctx context.Context, cl *client.Client, prefix string) (keys []string) {
	const withValues = false
	entries, _ := cl.KVList(ctx, prefix, withValues)
	for _, e := range entries {
		keys = append(keys, e.Key)
	}
	return keys
}

// RolloutKeys returns the keys that have rollouts, or none after an error.
func RolloutKeys(ctx context.Context, cl *client.Client, _ string) (keys []string) {
	list, _ := cl.RolloutList(ctx, "")
	for _, r := range list {
		keys = append(keys, r.Key)
	}
	return keys
}

// TagNames returns the names of the agent's tags, or none after an error.
func TagNames(ctx context.Context, cl *client.Client, _ string) []string {
	tags, _ := OwnTags(ctx, cl)
	return slices.Collect(maps.Keys(tags))
}

// ListMembers returns all members without their registered services.
func ListMembers(ctx context.Context, cl *client.Client) ([]api.Member, error) {
	return cl.MembersFiltered(ctx, api.MembersFilteredRequest{NoServices: true})
}

// MemberNames returns the name of each member.
func MemberNames(members []api.Member) []string {
	names := make([]string, len(members))
	for i, m := range members {
		names[i] = m.Name
	}
	return names
}

// OwnTags returns the tags of the agent. The map is never nil.
func OwnTags(ctx context.Context, cl *client.Client) (map[string]string, error) {
	status, err := agentstatus.Read(ctx, cl)
	tags := map[string]string{}
	maps.Copy(tags, status.Tags)
	return tags, err
}

// SiteNodes returns the nodes of a site; "" is that of the agent. A site that is down is an error.
func SiteNodes(ctx context.Context, cl *client.Client, datacenter string) ([]api.Member, *api.Confidence, error) {
	if datacenter == "" {
		return cl.Nodes(ctx)
	}
	nodes, confidence, err := cl.SiteNodes(ctx, datacenter)
	switch {
	case errors.Is(err, client.ErrUnsupported):
		return nil, nil, client.ErrUnsupported // Request.Run adds the explanation
	case confidence != nil && confidence.Site != "" && !confidence.Synced:
		return nil, nil, errors.New(confidence.Distrust())
	}
	return nodes, confidence, err
}
