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

// Admit returns an error unless all members have space for these instances of this agent.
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
		if limit := kv.MaxValue - roomFor(i); len(value) > max(limit, len(c.own[key])) {
			return fmt.Errorf("the service has %d bytes, and the limit is %d; shorten its tags and meta", len(value), limit)
		}
	}
	switch growth := size(values) - size(c.own); {
	case growth <= 0:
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
	const outputs, perCheck = 4, 32 // the registry publishes no more outputs
	return statusRoom*(1+min(len(i.Detail.Checks), outputs)) + perCheck*len(i.Detail.Checks)
}

func size(values map[string][]byte) (n int) {
	for key, value := range values {
		n += len(key) + len(value)
	}
	return n
}

// encode returns the entries of this agent's instances, by key.
func (c *Catalog) encode(instances []service.Instance) (values map[string][]byte, failed error) {
	values = make(map[string][]byte, len(instances))
	for _, i := range instances {
		key := serviceKey(c.cfg.Self, i.ID)
		if at, found := search(c.published, i.ID); found && c.own[key] != nil && c.published[at].Equal(i) {
			values[key] = c.own[key]
			continue
		}
		value, err := Encode(i)
		if err != nil {
			failed = fmt.Errorf("service %q: %w", i.ID, err)
			continue
		}
		values[key] = value
	}
	return values, failed
}

// Publish replaces the instances of this agent on all members. When it returns, they are in the
// view of this agent. They should be sorted by ID, and must not be modified later.
func (c *Catalog) Publish(instances []service.Instance) {
	defer c.catchUp()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.writeChanged(instances) {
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

// writeChanged is Publish for instances with the same IDs as before. It visits only the entries of
// those that differ. It reports false if it has changed nothing.
func (c *Catalog) writeChanged(instances []service.Instance) bool {
	if !c.verified || c.unsent || len(instances) != len(c.published) {
		return false
	}
	var writes []kv.Write
	for at := range instances {
		if i := &instances[at]; !i.Equal(c.published[at]) {
			w, err := Write(c.cfg.Self, *i)
			if err != nil || i.ID != c.published[at].ID {
				return false
			}
			writes = append(writes, w)
		}
	}
	if c.cfg.Store.WriteReserved(writes...) != nil {
		return false
	}
	for _, w := range writes {
		c.own[w.Key] = w.Value
	}
	c.published = instances
	return true
}

// isOwn reports whether an entry of this agent is what it wants to publish.
func (c *Catalog) isOwn(e *kv.Entry) bool {
	return e.Writer == c.cfg.Self && len(e.Value) > 0 && bytes.Equal(e.Value, c.own[e.Key])
}

// Announce pushes the entries of this agent whenever it stops being alone, until ctx ends. What it
// wrote before has reached no one, so the others would use its old results until their next comparison.
func (c *Catalog) Announce(ctx context.Context) {
	isPeer := func(m *view.Member) bool {
		return m.Name != c.cfg.Self && m.Status == view.StatusAlive && m.RunsGossip()
	}
	for alone := true; ; {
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

// writeOwn makes the entries of this agent equal to its instances.
func (c *Catalog) writeOwn() {
	if c.own == nil {
		return
	}
	var writes, deletes []kv.Write
	present := make(map[string]bool, len(c.own))
	c.cfg.Store.Each(serviceKey(c.cfg.Self, ""), "", func(e *kv.Entry) bool {
		if c.own[e.Key] != nil {
			present[e.Key] = c.isOwn(e)
		} else if !e.Deleted || e.Buried() { // others wait for a burial to be confirmed
			deletes = append(deletes, kv.Write{Key: e.Key, Delete: true})
		}
		return true
	})
	for key, value := range c.own {
		if !present[key] {
			writes = append(writes, put(key, value))
		}
	}
	slices.SortFunc(writes, func(a, b kv.Write) int { return cmp.Compare(a.Key, b.Key) })
	writes = append(writes, deletes...)
	logged := c.unsent
	c.unsent = false
	if c.cfg.Store.WriteReserved(writes...) == nil {
		return
	}
	for _, w := range writes { // one instance that does not fit must not hold back the others
		if err := c.cfg.Store.WriteReserved(w); err != nil {
			c.unsent = true
			if !logged {
				c.cfg.Log.Error("cannot publish a service; the agent keeps trying", "key", w.Key, "err", err)
			}
		}
	}
}
