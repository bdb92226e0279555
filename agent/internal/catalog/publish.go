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
	return slices.Clone(c.members[c.cfg.Self])
}

// Admit returns an error unless all members have space for these instances of this agent. It checks
// the limits for one entry, for one agent, and for the cluster.
func (c *Catalog) Admit(instances []service.Instance) error {
	c.mu.Lock()
	defer c.mu.Unlock()

	values, err := c.encode(instances)
	if err != nil {
		return err
	}

	for _, i := range instances {
		key := serviceKey(c.cfg.Self, i.ID)
		value := values[key]
		if err := kv.CheckKey(key); err != nil {
			return fmt.Errorf("shorten the ID of the service or the name of the node: %w", err)
		}

		// An entry that is already published may keep its size, even above the limit.
		limit := kv.MaxValue - roomFor(i)
		if len(value) > max(limit, len(c.own[key])) {
			return fmt.Errorf("the service has %d bytes, and the limit is %d; shorten its tags and meta",
				len(value), limit)
		}
	}

	growth := size(values) - size(c.own)
	switch {
	case growth <= 0:
		// The change needs no more space.
	case size(values) > memberLimit:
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

func size(values map[string][]byte) (n int) {
	for key, value := range values {
		n += len(key) + len(value)
	}
	return n
}

// encode returns the entries of this agent's instances, by key. It reuses the values of unchanged
// instances. It skips instances that cannot be encoded, and returns the last such error.
func (c *Catalog) encode(instances []service.Instance) (values map[string][]byte, lastErr error) {
	values = make(map[string][]byte, len(instances))
	for _, i := range instances {
		key := serviceKey(c.cfg.Self, i.ID)
		at, found := search(c.published, i.ID)
		unchanged := found && c.own[key] != nil && c.published[at].Equal(i)
		if unchanged {
			values[key] = c.own[key]
			continue
		}

		value, err := Encode(i)
		if err != nil {
			lastErr = fmt.Errorf("service %q: %w", i.ID, err)
			continue
		}
		values[key] = value
	}
	return values, lastErr
}

// Publish replaces the instances of this agent on all members. When it returns, they are in the
// view of this agent. They should be sorted by ID, and must not be modified later.
func (c *Catalog) Publish(instances []service.Instance) {
	defer c.catchUp()
	c.mu.Lock()
	defer c.mu.Unlock()

	done := c.writeChanged(instances)
	if done {
		return
	}

	values, err := c.encode(instances)
	if err != nil {
		c.cfg.Log.Error("cannot publish a service", "err", err)
	}
	c.own = values
	c.published = instances
	c.verified = err == nil
	c.writeOwn()
}

// writeChanged is the fast path of Publish, for instances with the same IDs as before, while the
// store is known to have all of them. It writes only the instances that differ. If it returns
// false, it has changed nothing, and the caller must compare all entries.
func (c *Catalog) writeChanged(instances []service.Instance) bool {
	if !c.verified || c.unsent || len(instances) != len(c.published) {
		return false
	}

	var writes []kv.Write
	for at := range instances {
		instance := &instances[at]
		if instance.Equal(c.published[at]) {
			continue
		}
		w, err := Write(c.cfg.Self, *instance)
		if err != nil || instance.ID != c.published[at].ID {
			return false
		}
		writes = append(writes, w)
	}

	if err := c.cfg.Store.WriteReserved(writes...); err != nil {
		return false
	}
	for _, w := range writes {
		c.own[w.Key] = w.Value
	}
	c.published = instances
	return true
}

// matchesOwn reports whether an entry of this agent is what it wants to publish.
func (c *Catalog) matchesOwn(e *kv.Entry) bool {
	return e.Writer == c.cfg.Self && len(e.Value) > 0 && bytes.Equal(e.Value, c.own[e.Key])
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
		} else if !e.Deleted || e.Buried() {
			// A buried entry is a tombstone from another agent. The other agents keep its instance
			// until the owner confirms the deletion.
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
