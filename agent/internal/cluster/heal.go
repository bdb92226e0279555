package cluster

import (
	"errors"
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/internal/cluster/heal"
	"github.com/gossip/gossip/agent/internal/config"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
)

// healer contacts lost members as planned by package heal.
type healer struct {
	mu   sync.Mutex
	plan *heal.Planner // nil if healing is off
}

// with calls f with the planner, if there is one.
func (h *healer) with(f func(*heal.Planner)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.plan != nil {
		f(h.plan)
	}
}

// addSeeds adds addresses that should be members.
func (h *healer) addSeeds(addrs []string) {
	h.with(func(p *heal.Planner) {
		for _, addr := range addrs {
			p.AddSeed(addr)
		}
	})
}

// observe updates the plan. A failed member that was forgotten may be partitioned and is searched.
// A member that left is not.
func (h *healer) observe(e event.Event, reconnectTimeout time.Duration) {
	members, ok := e.(*event.Member)
	if !ok {
		return
	}
	h.with(func(p *heal.Planner) {
		for _, m := range members.Members {
			switch {
			case members.Kind == event.TypeMemberReap && m.Status == view.StatusFailed:
				p.AddLost(m.Name, m.AddrPort().String(), time.Now().Add(-reconnectTimeout), time.Time{})
			case members.Kind == event.TypeMemberReap, members.Kind == event.TypeMemberJoin:
				p.RemoveLost(m.Name)
			}
		}
	})
}

// remember adds the lost members of the last run. Members that had left are searched for as long as
// other agents keep them.
func (c *Cluster) remember() {
	c.healer.with(func(p *heal.Planner) {
		for _, m := range c.saved() {
			if c.hasDeparted(m.name) {
				continue
			}
			until := time.Time{}
			if m.status == view.StatusLeft {
				until = m.lost.Add(c.cfg.TombstoneTimeout)
			}
			p.AddLost(m.name, m.addr.String(), m.lost, until)
		}
	})
}

// heal contacts lost members as planned until the agent stops. It starts after the members of the
// snapshot were contacted.
func (c *Cluster) heal() {
	c.remember()
	var known knownMembers
	for {
		var wait time.Duration
		c.updateKnown(&known)
		c.healer.with(func(p *heal.Planner) { wait = p.Wait(known.alive) })
		select {
		case <-time.After(wait):
		case <-c.life.Done():
			return
		}
		if c.checkAlive() != nil {
			continue
		}
		var targets []heal.Target
		c.updateKnown(&known)
		c.healer.with(func(p *heal.Planner) { targets = p.Turn(time.Now(), known.alive, known.missing) })
		var contacts sync.WaitGroup // together, because a silent address takes seconds
		for _, t := range targets {
			own := known
			contacts.Go(func() {
				outcome, err := c.contact(t, &own)
				c.settle(t, outcome, err)
			})
		}
		contacts.Wait()
	}
}

// settle records the result of contacting a target.
func (c *Cluster) settle(t heal.Target, outcome heal.Outcome, err error) {
	if c.life.Err() != nil {
		return
	}
	var refused bool
	c.healer.with(func(p *heal.Planner) { refused = p.Done(t, outcome) })
	who := []any{"addr", config.SeedLabel(t.Addr)}
	if !t.Seed() {
		who = append(who, "member", t.Name)
	}
	switch {
	case outcome == heal.Reached:
		c.seeds.reached(t.Addr)
		metrics.IncrCounter([]string{"gossip", "heal", "reached"}, 1)
		c.log.Info("reached a peer that was missing", who...)
	case refused:
		c.log.Warn("a peer that we look for refuses us; asking rarely from now on", append(who, "err", err)...)
	case outcome != heal.Present:
		metrics.IncrCounter([]string{"gossip", "heal", "failed"}, 1)
		c.log.Debug("a missing peer is still not there", append(who, "err", err)...)
	}
}

// contact exchanges state with a target. If the name of a seed has several addresses, it uses one
// of them: that is enough to learn all members, and avoids that every member contacts every other
// one.
func (c *Cluster) contact(t heal.Target, known *knownMembers) (heal.Outcome, error) {
	addr := t.Addr
	if t.Seed() {
		addrs, err := c.resolveSeed(c.life, t.Addr)
		switch addrs = slices.DeleteFunc(addrs, known.isAlive); {
		case len(addrs) > 0:
		case err != nil:
			return heal.Failed, err
		default:
			return heal.Present, nil
		}
		seed := addrs[rand.IntN(len(addrs))] //nolint:gosec // spreads load, protects nothing
		if err := c.checkSeed(seed); err != nil {
			return outcomeOf(err), err
		}
		addr = seed.String()
	}
	err := c.exchange(t.Name, addr, known.alive > 1)
	return outcomeOf(err), err
}

func outcomeOf(err error) heal.Outcome {
	switch {
	case errors.Is(err, gossip.ErrRefused):
		return heal.Refused
	case err != nil:
		return heal.Failed
	}
	return heal.Reached
}

// exchange exchanges state with a peer. The first exchange of a run is a join: it is announced, and
// old user events are left out unless requested.
func (c *Cluster) exchange(name, addr string, met bool) error {
	if name == "" && !met && !c.progress().met() && len(c.last) == 0 {
		_, err := c.Join(c.life, []string{addr}, c.cfg.ReplayOnJoin)
		return err
	}
	if name == "" { // a seed is joined whichever cluster it belongs to, unless it has moved there from this one
		_, err := c.gossip.Join(c.life, []string{addr}, false)
		return err
	}
	return c.gossip.Rejoin(c.life, name, addr)
}

// knownMembers are the members that need not be searched.
type knownMembers struct {
	snap  *view.Snapshot
	alive int
	addrs map[netip.AddrPort]bool // of live members; nil until isAlive needs them
	port  uint16                  // of seeds that name none
}

// updateKnown reads the members only if the view has changed.
func (c *Cluster) updateKnown(k *knownMembers) {
	snap := c.view.Load()
	if snap == k.snap {
		return
	}
	*k = knownMembers{snap: snap, port: uint16(c.gossip.BindPort())}
	for _, m := range snap.Members {
		if isLive(m) {
			k.alive++
		}
	}
}

func isLive(m *view.Member) bool {
	return m.Status == view.StatusAlive || m.Status == view.StatusLeaving
}

func (k *knownMembers) isAlive(addr netip.AddrPort) bool {
	if k.addrs == nil {
		k.addrs = make(map[netip.AddrPort]bool, k.alive)
		for _, m := range k.snap.Members {
			if isLive(m) {
				k.addrs[m.AddrPort()] = true
			}
		}
	}
	return k.addrs[addr]
}

// missing reports whether a target must be searched. Failed members are not: the reconnector
// contacts them. A seed with a host name counts as missing until it is resolved.
func (k *knownMembers) missing(t heal.Target) bool {
	if !t.Seed() {
		m, listed := k.snap.Member(t.Name)
		return !listed || m.Restored() && m.Status == view.StatusFailed // these may be starting, too
	}
	seed, err := config.ParseSeed(t.Addr, k.port)
	addr, literal := seed.Literal()
	return err == nil && (!literal || !k.isAlive(addr))
}
