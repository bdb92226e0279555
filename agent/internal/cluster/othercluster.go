package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/x/suggest"
)

// Production and staging may have the same key, or none. One mistyped address would then merge their
// members and entries for good. So a join that a client requests first reads the state of each peer.
//
// A host that has left and has a new name or key passes, because it sets its entries aside. -force
// skips only this check: origin.Decide still judges the stores.

// JoinOwnCluster is Join, but leaves out each address at which another cluster runs: see isOtherCluster.
// That is an error even if it has joined other addresses.
func (c *Cluster) JoinOwnCluster(ctx context.Context, addrs []string, replay bool) (int, error) {
	// Take the facts before the first address changes them.
	store := c.store()
	hadPeer := store.Shared || seesOthers(c.view.Roster())
	if !hadPeer || !isWritten(store.IDs) {
		return c.Join(ctx, addrs, replay)
	}

	var refused atomic.Pointer[netip.AddrPort]
	n, err := c.joinRequested(ctx, addrs, replay, func(text string) error {
		parsed, _ := config.ParseSeed(text, c.seeds.port())
		addr, ok := parsed.Literal()
		if !ok {
			return nil // the join reports the invalid address
		}
		peer, err := c.gossip.ReadState(addr, seedDial)
		if err != nil || !isOtherCluster(peer, store.IDs, c.view.Roster()) {
			return err
		}
		refused.Store(&addr)
		return otherClusterError(addr)
	})
	if addr := refused.Load(); addr != nil && err == nil {
		err = fmt.Errorf("other addresses were joined, but %w", otherClusterError(*addr))
	}
	return n, err
}

func otherClusterError(addr netip.AddrPort) error {
	return fmt.Errorf("%s was not joined: it belongs to another cluster, with its own entries; "+
		"check the address, or make one cluster of both for good with '%s'",
		addr, suggest.Command("gossip join -force", addr.String()))
}

// isOtherCluster reports whether a peer has a written store that has had a peer, and that has none of
// the IDs of this agent's store. own has the members of this agent.
func isOtherCluster(peer state.Contact, ids []string, own *view.Snapshot) bool {
	theirs := peer.State.Stores
	hadPeer := peer.State.Shared || len(peer.Nodes) > 1
	sameStore := slices.ContainsFunc(theirs, func(id string) bool { return slices.Contains(ids, id) })

	// With a common live member, the two sides are connected already, and a refusal prevents nothing.
	// That is so for a new host that joins its second address before it has taken the ID of the first.
	connected := slices.ContainsFunc(peer.Nodes, func(n state.Node) bool {
		m, ok := own.Member(n.Name)
		return ok && m.Status == view.StatusAlive && m.Addr.Unmap() == n.Addr.Unmap() && m.Port == n.Port
	})
	return isWritten(theirs) && hadPeer && !sameStore && !connected
}

// isWritten reports whether StoreState.IDs names a store with entries of operators. The ID is empty
// while an agent waits to learn which cluster it is in.
func isWritten(ids []string) bool { return len(ids) > 0 && ids[0] != "" }
