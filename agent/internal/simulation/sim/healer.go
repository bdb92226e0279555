package sim

import (
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/heal"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
)

// healer contacts lost members as package agent does: it follows the plan of package heal, one
// exchange of state at a time. It has no seeds.
type healer struct {
	n    *node
	s    interface{ Members() []*view.Member }
	plan *heal.Planner
}

func newHealer(m *machine) *healer {
	h := &healer{n: m.n, s: m.s, plan: heal.New(heal.Config{Interval: time.Minute, Rand: m.n.w.fork(m.n)})}
	h.wait()
	return h
}

// observe records which members are removed, and why.
func (h *healer) observe(e *event.Member) {
	w := h.n.w
	for _, m := range e.Members {
		switch {
		case e.Kind == event.TypeMemberReap && m.Status == view.StatusFailed:
			h.plan.AddLost(m.Name, m.AddrPort().String(), w.now.time().Add(-w.rules.ReconnectTimeout), time.Time{})
		case e.Kind == event.TypeMemberReap, e.Kind == event.TypeMemberJoin:
			h.plan.RemoveLost(m.Name)
		}
	}
}

// alive returns the number of live members, and the members that the agent knows at all.
func (h *healer) alive() (int, *view.Snapshot) {
	snap := &view.Snapshot{Members: h.s.Members()}
	return snap.Count(view.StatusAlive), snap
}

func (h *healer) wait() {
	alive, _ := h.alive()
	h.n.call(h.plan.Wait(alive), h.turn)
}

func (h *healer) turn() {
	n := h.n
	alive, snap := h.alive()
	targets := h.plan.Turn(n.w.now.time(), alive, func(t heal.Target) bool {
		_, known := snap.Member(t.Name)
		return !known
	})
	var next func(bool)
	next = func(bool) {
		if len(targets) == 0 || n.leaving {
			h.wait()
			return
		}
		t := targets[0]
		targets = targets[1:]
		n.join(n.w.find(t.Name), func(ok bool) {
			outcome := heal.Failed
			if ok {
				outcome = heal.Reached
			}
			h.plan.Done(t, outcome)
			next(ok)
		})
	}
	next(true)
}
