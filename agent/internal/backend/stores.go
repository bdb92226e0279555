package backend

import (
	"context"
	"slices"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/access"
	"github.com/gossip/gossip/agent/internal/view"
)

// ClusterAdopt sets the entries of this agent aside, and takes another store.
func (s Session) ClusterAdopt(ctx context.Context, req api.ClusterRequest) (api.ClusterAdoptResponse, error) {
	if err := s.allow(access.Change, access.Store, ""); err != nil {
		return api.ClusterAdoptResponse{}, err
	}
	resp, err := s.b.cfg.Identity.Adopt(ctx, req)
	if req.Check {
		return resp, err
	}
	return resp, s.changed("cluster-adopt", err, resp.Other.ID)
}

// ClusterMerge makes one store of that of this agent and another one.
func (s Session) ClusterMerge(ctx context.Context, req api.ClusterRequest) (api.ClusterMergeResponse, error) {
	if err := s.allow(access.Change, access.Store, ""); err != nil {
		return api.ClusterMergeResponse{}, err
	}
	resp, err := s.b.cfg.Identity.Merge(ctx, req)
	if req.Check {
		return resp, err
	}
	return resp, s.changed("cluster-merge", err, resp.Other.ID)
}

// join joins members, and reports what that has meant for the entries.
func (b *Backend) join(ctx context.Context, addrs []string, replay bool) (api.JoinResponse, error) {
	if len(addrs) == 0 {
		return api.JoinResponse{}, nil
	}
	before := b.cfg.View.Roster()
	n, err := b.cfg.Cluster.Join(ctx, addrs, replay)
	resp := api.JoinResponse{Num: int32(n)} //nolint:gosec // addresses
	if n == 0 {
		return resp, err
	}
	joined := b.cfg.Cluster.MembersAt(ctx, addrs, len(b.cfg.Identity.State().IDs) > 0)
	var newcomers []string
	for _, m := range b.cfg.View.Roster().Members {
		if was, ok := before.Member(m.Name); m.Status == view.StatusAlive && (!ok || was.Status != view.StatusAlive) {
			newcomers = append(newcomers, m.Name)
		}
	}
	if len(joined) == 0 { // the addresses forward to them
		joined = newcomers
	}
	separate := !slices.ContainsFunc(joined, func(name string) bool { return !slices.Contains(newcomers, name) })
	resp.Entries = b.cfg.Identity.Joined(joined, before.Count(view.StatusAlive) > 1, separate && len(newcomers) > 1)
	return resp, err
}

// markOtherStores names the store of each member that exchanges no entries with this agent.
func (b *Backend) markOtherStores(members []api.KVMember) {
	var differing []string
	for _, m := range members {
		if m.Status == api.KVOther || m.Status == api.KVMissing {
			differing = append(differing, m.Name)
		}
	}
	stores := b.cfg.Identity.OtherStores(differing)
	for i, m := range members {
		if store, ok := stores[m.Name]; ok {
			members[i].OtherStore = &store
		}
	}
}
