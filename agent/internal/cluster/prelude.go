package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/contact"
	"github.com/gossip/gossip/agent/internal/system/life"
)

const (
	// preludeWait limits the wait for a member of the last run that takes the prelude.
	preludeWait = time.Second
	// preludeLead is the time in which the prelude spreads, before the members learn of this agent.
	preludeLead = 300 * time.Millisecond
)

// sendPrelude sends messages to members of the last run, which forward them. Otherwise they would see
// this agent alive a moment before they have its present entries. While the members are withheld, the
// seeds get the messages; the agent joins these next, so they need no verification.
func (c *Cluster) sendPrelude(msgs [][]byte, withheld bool) {
	if len(msgs) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(c.life, preludeWait)
	defer cancel()
	receivers := c.preludeReceivers(ctx, withheld)
	if len(receivers) == 0 {
		return
	}
	sent := make(chan struct{})
	done := sync.OnceFunc(func() { close(sent) })
	for _, m := range receivers {
		c.life.Go(func() {
			if (withheld || c.gossip.Verify(m.name, m.addr) == nil) && c.checkNameFree(m.addr, preludeWait) == nil {
				c.gossip.SendEntries(m.addr, m.name, msgs)
				done()
			}
		})
	}
	select {
	case <-sent:
		_ = life.Sleep(c.life, preludeLead)
	case <-ctx.Done():
	}
}

func (c *Cluster) preludeReceivers(ctx context.Context, withheld bool) (list savedMembers) {
	if !withheld {
		list = c.saved().contacts()
		return list[:min(len(list), contact.Batch)]
	}
	for _, seed := range c.seeds.all {
		addrs := slices.DeleteFunc(slices.Clone(c.seeds.peek(ctx, seed)), c.seeds.isOwn)
		for _, addr := range addrs[:min(len(addrs), contact.Batch)] {
			list = append(list, savedMember{addr: addr})
		}
	}
	return list
}
