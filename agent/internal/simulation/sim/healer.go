package sim

import (
	"time"

	"github.com/gossip/gossip/agent/internal/cluster/contact"
	"github.com/gossip/gossip/agent/internal/event"
	"github.com/gossip/gossip/agent/internal/view"
)

// healer contacts lost members as package cluster does: it follows the plan of package contact, one
// exchange of state at a time. It has no seeds.
type healer struct {
	n       *node
	s       interface{ Members() []*view.Member }
	plan    contact.Plan
	running bool // turn will be called
}

func newHealer(m *machine) *healer {
	return &healer{n: m.n, s: m.s, plan: contact.Plan{HealInterval: time.Minute, Rand: m.n.w.newRand(m.n)}}
}

// observe records which members are removed, and why.
func (h *healer) observe(e *event.Member) {
	w := h.n.w
	h.plan.Observe(e, w.now.time().Add(-w.rules.ReconnectTimeout))
	if e.Kind == event.TypeMemberReap && !h.running {
		h.running = true
		h.n.call(0, h.turn)
	}
}

// turn contacts the members that are due. If there are none, it waits for the next that the plan
// has.
func (h *healer) turn() {
	n := h.n
	facts := contact.Facts{Members: &view.Snapshot{Members: h.s.Members()}}
	due, next := h.plan.Due(n.w.now.time(), facts)
	if len(due) > 0 {
		h.contact(due, facts)
		return
	}

	h.running = !next.IsZero()
	if h.running {
		n.call(next.Sub(n.w.now.time()), h.turn)
	}
}

// contact joins one due member after the other, and then begins the next turn.
func (h *healer) contact(due []*contact.Row, facts contact.Facts) {
	n := h.n
	switch {
	case n.leaving:
		// An agent that leaves stops looking for members.
	case len(due) == 0:
		h.turn()
	default:
		n.join(n.w.find(due[0].Names[0]), func(ok bool) {
			h.plan.Done(n.w.now.time(), due[0], ok, false /* refused */, facts)
			h.contact(due[1:], facts)
		})
	}
}
