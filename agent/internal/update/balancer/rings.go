package balancer

import (
	"slices"
	"time"

	"github.com/gossip/gossip/agent/api"
	"github.com/gossip/gossip/agent/internal/view"
	"github.com/gossip/gossip/agent/service"
)

// Rings are the hash rings from which a drain removes an instance; see api.BalancerRing.
type Rings struct {
	self service.Node
	list []ring
}

type ring struct {
	Part
	drainTimeout time.Duration
}

// endless reports whether a ring keeps a drained instance for ever; see api.BalancerAnswer.Remains.
func (a answer) endless() bool { return a.Remains > 365*24*time.Hour }

// Rings returns the rings that the load balancers have announced.
func (b *Balancers) Rings() (r Rings) {
	if self, listed := b.cfg.View.Load().Member(b.cfg.Self); listed {
		r.self = self.Node(view.Mark{})
	}

	for _, key := range b.keys(prefix, api.BalancerQuestion{}) {
		member, _ := splitKey(key)
		why, down := b.down(member, "")
		removedWithMember := down && why == ""
		if removedWithMember {
			continue
		}

		a := announcementOf(b.cfg.Store.Get(key))
		for _, announced := range a.Rings {
			part, err := NewPart(member, announced.Part)
			inScope := slices.Contains(a.Services, announced.Part.Service) // only these were checked against its token
			if err == nil && inScope {
				part.selector.Name = b.ownSpelling(announced.Part.Service)
				r.list = append(r.list, ring{part, announced.DrainTimeout})
			}
		}
	}
	return r
}

// ownSpelling returns the name under which this agent has the service that a load balancer has announced.
func (b *Balancers) ownSpelling(announced string) string {
	if self, listed := b.cfg.View.Load().Member(b.cfg.Self); listed {
		for _, i := range self.Registered {
			if (service.Query{Name: announced}).Selects(i.Name) {
				return i.Name
			}
		}
	}
	return announced
}

// KeysMoveAfter returns how long an instance of this agent can drain before the first ring moves its
// keys. onRing is false if no ring selects the instance.
func (r Rings) KeysMoveAfter(i service.Instance) (after time.Duration, onRing bool) {
	var timeouts []time.Duration
	for _, ring := range r.list {
		if ring.Has(service.Candidate{Node: r.self, Instance: i}) {
			timeouts = append(timeouts, ring.drainTimeout)
		}
	}
	if len(timeouts) == 0 {
		return 0, false
	}
	return slices.Min(timeouts), true
}
