package catalog

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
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
	return c.instances(c.cfg.Self)
}

// Admit returns an error unless all members have space for these instances of this agent.
func (c *Catalog) Admit(instances []service.Instance) error {
	values, err := c.encode(instances)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, value := range values {
		if err := kv.CheckKey(key); err != nil {
			return fmt.Errorf("shorten the ID of the service or the name of the node: %w", err)
		}
		if limit := kv.MaxValue - statusRoom; len(value) > max(limit, len(c.own[key])) {
			return fmt.Errorf("the service has %d bytes, and the limit is %d; shorten its tags and meta", len(value), limit)
		}
	}
	switch growth := size(values) - size(c.own); {
	case growth <= 0:
	case size(values) > memberLimit:
		return fmt.Errorf("the services of one agent are limited to %d MiB; shorten their tags and meta", memberLimit>>20)
	case c.cfg.Store.Stats().ReservedSize+growth > kv.ReservedLimit:
		return kv.ErrReservedFull
	}
	return nil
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
		value, err := json.Marshal(i)
		if err != nil {
			failed = fmt.Errorf("service %q: %w", i.ID, err)
			continue
		}
		values[serviceKey(c.cfg.Self, i.ID)] = value
	}
	return values, failed
}

// Publish replaces the instances of this agent on all members. When it returns, they are in the
// view of this agent.
func (c *Catalog) Publish(instances []service.Instance) {
	values, err := c.encode(instances)
	if err != nil {
		c.cfg.Log.Error("cannot publish a service", "err", err)
	}
	c.mu.Lock()
	c.own = values
	c.writeOwn()
	c.mu.Unlock()
	c.catchUp()
}

// Announce pushes the entries of this agent whenever it stops being alone, until ctx ends. What it
// wrote before has reached no one, so the others would use its old results until their next comparison.
func (c *Catalog) Announce(ctx context.Context) {
	isPeer := func(m *view.Member) bool {
		return m.Name != c.cfg.Self && m.Status == view.StatusAlive && m.RunsGossip()
	}
	for alone := true; ; {
		snap, changed := c.cfg.View.Watch()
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

// resendOwn pushes the newest entries of this agent. It does not need mu.
func (c *Catalog) resendOwn() {
	var own []*kv.Entry
	c.cfg.Store.Each(serviceKey(c.cfg.Self, ""), "", func(e *kv.Entry) bool {
		own = append(own, e)
		return true
	})
	slices.SortFunc(own, func(a, b *kv.Entry) int { return cmp.Compare(b.Version, a.Version) })
	for _, e := range own[:min(len(own), maxResent)] {
		c.cfg.Store.Resend(e)
	}
}

// writeOwn makes the entries of this agent equal to its instances.
func (c *Catalog) writeOwn() {
	if c.own == nil {
		return
	}
	var writes []kv.Write
	for _, key := range slices.Sorted(maps.Keys(c.own)) {
		if e := c.cfg.Store.Get(key); e == nil || e.Writer != c.cfg.Self || !bytes.Equal(e.Value, c.own[key]) {
			writes = append(writes, kv.Write{Key: key, Value: c.own[key]})
		}
	}
	c.cfg.Store.Each(serviceKey(c.cfg.Self, ""), "", func(e *kv.Entry) bool {
		if c.own[e.Key] == nil && (!e.Deleted || e.Buried()) { // others wait for a burial to be confirmed
			writes = append(writes, kv.Write{Key: e.Key, Delete: true})
		}
		return true
	})
	logged := c.unsent
	c.unsent = false
	if c.cfg.Store.WriteReserved(writes...) == nil {
		return
	}
	for _, w := range writes { // one instance that does not fit must not hold back the others
		if err := c.cfg.Store.WriteReserved(w); err != nil {
			if c.unsent = true; !logged {
				c.cfg.Log.Error("cannot publish a service; the agent keeps trying", "key", w.Key, "err", err)
			}
		}
	}
}
