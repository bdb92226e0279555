package event

import (
	"maps"

	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// Times is the number of Lamport times by which a user event may come late: two seconds at the
// maximum rate. On a busy host, packets can arrive this late.
const Times = 8192

// stamp is the place of a user event among those of its name.
type stamp struct {
	ltime lamport.Time
	sent  uint64
}

func (e *User) stamp() stamp { return stamp{e.LTime, e.Sent} }

// before reports whether an event is older than another one. The two sides of a partition use the
// same Lamport times, so the clocks of the senders decide a tie.
func (s stamp) before(other stamp) bool {
	tie := s.ltime == other.ltime && s.sent != 0
	return s.ltime < other.ltime || tie && s.sent < other.sent
}

type newestUser struct {
	stamp
	coalesce bool
}

// order remembers the newest user event of each name that was passed on. The zero value is empty.
type order struct {
	newest  map[string]newestUser
	pruneAt int // size of newest
}

// pass returns the event to pass on: e, a copy with the flag Late, or nil if it is superseded.
func (o *order) pass(e *User) *User {
	newest := o.newest[e.Name]
	if !e.stamp().before(newest.stamp) {
		o.remember(e, newest)
		return e
	}
	// Serf's exchanges of state drop both Sent and Coalesce.
	if e.Coalesce || e.Sent == 0 && newest.coalesce {
		return nil
	}
	late := *e
	late.Late = true
	return &late
}

func (o *order) remember(e *User, old newestUser) {
	if o.newest == nil {
		o.newest = map[string]newestUser{}
	}
	if len(o.newest) >= o.pruneAt { // older events are rejected before they arrive here
		maps.DeleteFunc(o.newest, func(_ string, n newestUser) bool {
			return n.ltime < e.LTime && e.LTime-n.ltime > Times
		})
		o.pruneAt = max(Times, 2*len(o.newest))
	}
	if e.Sent != 0 || e.LTime != old.ltime {
		o.newest[e.Name] = newestUser{e.stamp(), e.Coalesce}
	}
}
