package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/contact"
	"github.com/gossip/gossip/agent/internal/system/life"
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
func (c *Cluster) sendEarlyEntries(msgs [][]byte, withheld bool) {
	if len(msgs) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(c.life, earlyEntriesWait)
	defer cancel()
	receivers := c.earlyReceivers(ctx, withheld)
	if len(receivers) == 0 {
		return
	}

	// Send to all receivers in parallel. Skip a saved member that cannot be verified, and a receiver
	// for which another agent may have this agent's name.
	sent := make(chan struct{})
	done := sync.OnceFunc(func() { close(sent) })
	for _, m := range receivers {
		c.life.Go(func() {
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

// earlyReceivers returns a few saved members or, if these are withheld, a few addresses of each
// seed.
func (c *Cluster) earlyReceivers(ctx context.Context, withheld bool) (list savedMembers) {
	if !withheld {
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
