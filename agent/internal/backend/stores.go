package backend

import (
	"context"
	"errors"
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
	return resp, s.logChange("cluster-adopt", err, resp.Other.ID)
}

// ClusterMerge merges the store of this agent with another one.
func (s Session) ClusterMerge(ctx context.Context, req api.ClusterRequest) (api.ClusterMergeResponse, error) {
	if err := s.allow(access.Change, access.Store, ""); err != nil {
		return api.ClusterMergeResponse{}, err
	}
	resp, err := s.b.cfg.Identity.Merge(ctx, req)
	if req.Check {
		return resp, err
	}
	return resp, s.logChange("cluster-merge", err, resp.Other.ID)
}

// join contacts the members at some addresses. They may have another key-value store than this
// agent, so it then applies the rule for merging stores, and returns its notice for the operator.
// Without req.Force, it is an error if the stores stay apart.
func (b *Backend) join(ctx context.Context, req api.JoinRequest) (api.JoinResponse, error) {
	addrs := req.Existing
	if len(addrs) == 0 {
		return api.JoinResponse{}, nil
	}

	before := b.cfg.View.Roster()
	hadPeers := before.Count(view.StatusAlive) > 1
	adopts := b.cfg.Identity.Moved() && !hadPeers // it sets its entries aside, so nothing merges
	join := b.cfg.Cluster.JoinOwnCluster
	if req.Force || adopts {
		join = b.cfg.Cluster.Join
	}
	n, err := join(ctx, addrs, req.Replay)
	resp := api.JoinResponse{Num: int32(n)} //nolint:gosec // addresses
	if n == 0 {
		return resp, err
	}

	// Find the members that were reached. If this agent has a store with an ID, a member that is
	// still listed as left or failed gets a moment to prove that it is back.
	waitForReturn := len(b.cfg.Identity.State().IDs) > 0
	joined := b.cfg.Cluster.MembersAt(ctx, addrs, waitForReturn)

	newcomers := newlyAlive(before, b.cfg.View.Roster())
	if len(joined) == 0 { // no member has these addresses, so they forward to the newcomers
		joined = newcomers
	}

	// The rule for merging depends on whether each side was a single host or a group. The other side
	// was a group if all reached members are new to this agent, and there are several newcomers.
	knewSome := slices.ContainsFunc(joined, func(name string) bool { return !slices.Contains(newcomers, name) })
	theyHadPeers := !knewSome && len(newcomers) > 1
	notice, apart := b.cfg.Identity.Joined(joined, hadPeers, theyHadPeers)
	resp.Entries = notice
	if apart && !req.Force {
		err = errors.Join(errors.New("only the members were joined. "+notice), err)
	}
	return resp, err
}

// newlyAlive returns the members that are alive in after, but were not in before.
func newlyAlive(before, after *view.Snapshot) (names []string) {
	for _, m := range after.Members {
		earlier, known := before.Member(m.Name)
		wasAlive := known && earlier.Status == view.StatusAlive
		if m.Status == view.StatusAlive && !wasAlive {
			names = append(names, m.Name)
		}
	}
	return names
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
