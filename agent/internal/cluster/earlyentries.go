package cluster

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/contact"
	"github.com/gossip/gossip/agent/internal/cluster/state"
	"github.com/gossip/gossip/agent/internal/system/life"
	"github.com/gossip/gossip/agent/internal/view"
)

const (
	// earlyEntriesWait limits the wait for the first member that receives the early entries.
	earlyEntriesWait = time.Second
	// earlyEntriesLead is the time in which the entries spread, before the members learn of this
	// agent.
	earlyEntriesLead = 300 * time.Millisecond
)

// sendEarlyEntries pushes entries to members of the last run before this agent joins, and waits
// while they forward them. Otherwise the members would see this agent alive a moment before they
// have its present entries.
//
// withheld means that the saved members may belong to another cluster. The seeds then get the
// entries. The agent joins the seeds next, so they need no verification.
func (c *Cluster) sendEarlyEntries(saved SavedStore, withheld bool) {
	msgs := saved.EarlyEntries
	if len(msgs) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(c.life, earlyEntriesWait)
	defer cancel()
	receivers := c.earlyReceivers(ctx, withheld || saved.EarlyToSeeds)
	if len(receivers) == 0 {
		return
	}

	// Send to all receivers in parallel. Skip a saved member that cannot be verified, and a receiver
	// for which another agent may have this agent's name.
	sent := make(chan struct{})
	done := sync.OnceFunc(func() { close(sent) })
	for _, m := range receivers {
		c.life.Go(func() {
			if saved.EarlyToSeeds {
				if c.sendAsNewHost(m.addr, msgs) {
					done()
				}
				return
			}
			if !withheld && c.gossip.Verify(m.name, m.addr) != nil {
				return
			}
			if c.checkNameFree(m.addr, earlyEntriesWait) != nil {
				return
			}
			c.gossip.SendEntries(m.addr, m.name, msgs)
			done()
		})
	}

	// After the first successful send, give that receiver time to forward the entries.
	select {
	case <-sent:
		_ = life.Sleep(c.life, earlyEntriesLead)
	case <-ctx.Done():
	}
}

// sendAsNewHost sends the early entries of a new host to a seed, and reports whether it has. It skips a seed
// that runs Serf, or knows another agent with this agent's name. It uses TCP: without a cluster name or key,
// the seed would take the packet of an unknown address for that of another cluster.
func (c *Cluster) sendAsNewHost(seed netip.AddrPort, msgs [][]byte) bool {
	peer, err := c.gossip.ReadState(seed, earlyEntriesWait)
	if err != nil {
		return false
	}
	owner, _ := c.splitOwner(peer)
	runsGossip := slices.ContainsFunc(peer.Nodes, func(n state.Node) bool {
		return netip.AddrPortFrom(n.Addr.Unmap(), n.Port) == seed && n.DelegateMax >= view.GossipVersion
	})
	return runsGossip && !owner.IsValid() && c.gossip.SendEntriesReliably(seed, msgs) == nil
}

// earlyReceivers returns a few saved members or, with toSeeds, a few addresses of each seed.
func (c *Cluster) earlyReceivers(ctx context.Context, toSeeds bool) (list savedMembers) {
	if !toSeeds {
		list = c.saved().contacts()
		return list[:min(len(list), contact.Batch)]
	}
	for _, seed := range c.seeds.all {
		addrs := c.seeds.peekOthers(ctx, seed)
		for _, addr := range addrs[:min(len(addrs), contact.Batch)] {
			list = append(list, savedMember{addr: addr})
		}
	}
	return list
}
