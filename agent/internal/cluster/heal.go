package cluster

import (
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/go-metrics"

	"github.com/gossip/gossip/agent/internal/cluster/gossip"
	"github.com/gossip/gossip/agent/internal/cluster/heal"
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
	for {
		var wait time.Duration
		c.healer.with(func(p *heal.Planner) { wait = p.Wait(countLive(c.view.Roster())) })
		select {
		case <-time.After(wait):
		case <-c.life.Done():
			return
		}
		if c.checkAlive() != nil {
			continue
		}
		var targets []heal.Target
		snap := c.view.Roster()
		c.healer.with(func(p *heal.Planner) {
			targets = p.Turn(time.Now(), countLive(snap), func(t heal.Target) bool {
				m, listed := snap.Member(t.Name)                                // the reconnector contacts failed members
				return !listed || m.Restored() && m.Status == view.StatusFailed // these may be starting, too
			})
		})
		var contacts sync.WaitGroup // together, because a silent address takes seconds
		for _, t := range targets {
			contacts.Go(func() { c.settle(t, c.gossip.Rejoin(c.life, t.Name, t.Addr)) })
		}
		contacts.Wait()
	}
}

// settle records the result of contacting a lost member.
func (c *Cluster) settle(t heal.Target, err error) {
	if c.life.Err() != nil {
		return
	}
	var refused bool
	c.healer.with(func(p *heal.Planner) { refused = p.Done(t, outcomeOf(err)) })
	who := []any{"addr", t.Addr, "member", t.Name}
	switch {
	case err == nil:
		metrics.IncrCounter([]string{"gossip", "heal", "reached"}, 1)
		c.log.Info("reached a peer that was missing", who...)
	case refused:
		c.log.Warn("a missing member refuses this agent; it is contacted less often from now on", append(who, "err", err)...)
	default:
		metrics.IncrCounter([]string{"gossip", "heal", "failed"}, 1)
		c.log.Debug("a missing peer is still not there", append(who, "err", err)...)
	}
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

func isLive(m *view.Member) bool {
	return m.Status == view.StatusAlive || m.Status == view.StatusLeaving
}

func countLive(snap *view.Snapshot) int {
	return snap.Count(view.StatusAlive) + snap.Count(view.StatusLeaving)
}
