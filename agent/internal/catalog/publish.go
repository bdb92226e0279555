package catalog

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/gossip/gossip/agent/internal/entries/kv"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

const (
	// memberLimit is the part of kv.ReservedLimit that one member may use.
	memberLimit = 8 << 20
	// statusRoom is how many bytes an instance may grow by a change of its status.
	statusRoom = 2 << 10
)

// Own returns the published instances of this agent: before the first Publish, those of its last run.
func (c *Catalog) Own() []service.Instance {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.members[c.cfg.Self].All())
}

// FixedPorts returns the sorted fixed ports of a service on the members that count. Unlike the view, it
// has the entries of the last run before the agent has found their members again.
func (c *Catalog) FixedPorts(name string, counts func(member string) bool) (ports []uint16) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wanted := service.Query{Name: name}
	for member, list := range c.members {
		if !counts(member) {
			continue
		}
		instances := list.All()
		for n := range instances {
			if i := &instances[n]; wanted.Selects(i.Name) && i.HasFixedPort() {
				ports = append(ports, i.Port)
			}
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// Admit returns an error unless all members have space for a change of this agent's instances, which has
// the arguments of Publish. It checks the limits for one entry, for one agent, and for the cluster.
func (c *Catalog) Admit(changed []service.Instance, removed []string) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	growth := 0
	for _, i := range changed {
		w, err := Write(c.cfg.Self, i)
		if err != nil {
			return fmt.Errorf("service %q: %w", i.ID, err)
		}
		if err := kv.CheckKey(w.Key); err != nil {
			return fmt.Errorf("shorten the ID of the service or the name of the node: %w", err)
		}

		// An entry that is already published may keep its size, even above the limit.
		limit := kv.MaxValue - roomFor(i)
		if len(w.Value) > max(limit, len(c.own[w.Key])) {
			return fmt.Errorf("the service has %d bytes, and the limit is %d; shorten its tags and meta",
				len(w.Value), limit)
		}
		growth += c.growth(w)
	}
	for _, id := range removed {
		growth += c.growth(c.removal(id))
	}

	switch {
	case growth <= 0:
		// The change needs no more space.
	case c.ownSize+growth > memberLimit:
		return fmt.Errorf("the services of one agent are limited to %d MiB; shorten their tags and meta", memberLimit>>20)
	case !c.hasRoom(growth):
		return kv.ErrReservedFull
	}
	return nil
}

// hasRoom reports whether the instances of the cluster may grow. Rollouts do not count up to half of
// the limit, or the releases that undos need would displace instances. The store accepts twice the limit.
func (c *Catalog) hasRoom(growth int) bool {
	excess := c.cfg.Store.Stats().ReservedSize + growth - kv.ReservedLimit
	if excess > 0 && excess <= kv.ReservedLimit/2 {
		c.cfg.Store.Each(kv.RolloutPrefix, "", func(e *kv.Entry) bool {
			excess -= kv.Size(e.Key, e.Value)
			return excess > 0
		})
	}
	return excess <= 0
}

// roomFor returns how many bytes an instance may grow by the results of its checks.
func roomFor(i service.Instance) int {
	if i.Detail == nil {
		return statusRoom
	}
	const (
		outputs  = 4  // the registry publishes no more outputs
		perCheck = 32 // bytes
	)
	return statusRoom*(1+min(len(i.Detail.Checks), outputs)) + perCheck*len(i.Detail.Checks)
}

// growth returns by how many bytes a write changes ownSize.
func (c *Catalog) growth(w kv.Write) (n int) {
	if !w.Delete {
		n += len(w.Key) + len(w.Value)
	}
	if old, exists := c.own[w.Key]; exists {
		n -= len(w.Key) + len(old)
	}
	return n
}

func (c *Catalog) removal(id string) kv.Write {
	return kv.Write{Key: serviceKey(c.cfg.Self, id), Delete: true}
}

// Publish adds or replaces instances of this agent on all members, and removes those with the IDs in
// removed. The first call also removes all other instances of earlier runs. When it returns, the change
// is in the view of this agent.
func (c *Catalog) Publish(changed []service.Instance, removed []string) {
	defer c.catchUp()
	c.mu.Lock()
	defer c.mu.Unlock()

	writes := make([]kv.Write, 0, len(changed)+len(removed))
	for _, i := range changed {
		w, err := Write(c.cfg.Self, i)
		if err != nil {
			c.cfg.Log.Error("cannot publish a service", "id", i.ID, "err", err)
			w = c.removal(i.ID)
		}
		writes = append(writes, w)
	}
	for _, id := range removed {
		writes = append(writes, c.removal(id))
	}

	if c.own == nil {
		c.own = map[string][]byte{}
	}
	for _, w := range writes {
		c.ownSize += c.growth(w)
		if w.Delete {
			delete(c.own, w.Key)
		} else {
			c.own[w.Key] = w.Value
		}
	}

	// Usually the store has all other entries, so they need no comparison.
	if c.verified && !c.unsent {
		if err := c.cfg.Store.WriteReserved(writes...); err == nil {
			return
		}
	}
	c.verified = true
	c.writeOwn()
}

// matchesOwn reports whether an entry of this agent is what it wants to publish.
func (c *Catalog) matchesOwn(e *kv.Entry) bool {
	wanted := c.own[e.Key]
	if wanted == nil {
		// A buried entry is a tombstone from another agent. The other agents keep its instance until
		// the owner confirms the deletion.
		return e.Deleted && !e.Buried()
	}
	return e.Writer == c.cfg.Self && bytes.Equal(e.Value, wanted)
}

// Announce pushes the entries of this agent whenever it stops being alone, until ctx ends. Entries
// that it wrote while alone have reached no member. Without the push, the members would use its old
// check results until they next compare their stores.
func (c *Catalog) Announce(ctx context.Context) {
	isPeer := func(m *view.Member) bool {
		return m.Name != c.cfg.Self && m.Status == view.StatusAlive && m.RunsGossip()
	}

	alone := true
	for {
		snap, changed := c.cfg.View.WatchRoster()
		joined := slices.ContainsFunc(snap.Members, isPeer)
		if alone && joined {
			c.resendOwn()
		}
		alone = !joined

		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// maxResent limits the burst of packets. Comparisons bring the other entries.
const maxResent = 64

func (c *Catalog) resendOwn() {
	for _, e := range c.Newest() {
		c.cfg.Store.Resend(e)
	}
}

// Newest returns the newest entries of this agent, as many as may be sent at once. It does not need mu.
func (c *Catalog) Newest() []*kv.Entry {
	var own []*kv.Entry
	c.cfg.Store.Each(serviceKey(c.cfg.Self, ""), "", func(e *kv.Entry) bool {
		own = append(own, e)
		return true
	})
	slices.SortFunc(own, func(a, b *kv.Entry) int { return cmp.Compare(b.Version, a.Version) })
	return own[:min(len(own), maxResent)]
}

// writeOwn makes the entries of this agent in the store equal to c.own. It does nothing before the
// first Publish. If the store refuses a write, it sets unsent, so that Sweep tries again.
func (c *Catalog) writeOwn() {
	if c.own == nil {
		return
	}

	// Find the stored entries that are up to date, and those that must be deleted.
	var writes, deletes []kv.Write
	upToDate := make(map[string]bool, len(c.own))
	c.cfg.Store.Each(serviceKey(c.cfg.Self, ""), "", func(e *kv.Entry) bool {
		if c.own[e.Key] != nil {
			upToDate[e.Key] = c.matchesOwn(e)
		} else if !c.matchesOwn(e) {
			deletes = append(deletes, kv.Write{Key: e.Key, Delete: true})
		}
		return true
	})

	for key, value := range c.own {
		if !upToDate[key] {
			writes = append(writes, put(key, value))
		}
	}
	slices.SortFunc(writes, func(a, b kv.Write) int { return cmp.Compare(a.Key, b.Key) })
	writes = append(writes, deletes...)

	alreadyLogged := c.unsent
	c.unsent = false
	if err := c.cfg.Store.WriteReserved(writes...); err == nil {
		return
	}

	// Write them one by one: an instance that does not fit must not hold back the others.
	for _, w := range writes {
		if err := c.cfg.Store.WriteReserved(w); err != nil {
			c.unsent = true
			if !alreadyLogged {
				c.cfg.Log.Error("cannot publish a service; the agent keeps trying", "key", w.Key, "err", err)
			}
		}
	}
}
