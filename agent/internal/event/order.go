package event

import (
	"bytes"
	"cmp"
	"maps"

	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// MaxLateness is the number of Lamport times by which a user event may come late: two seconds at
// the maximum rate. On a busy host, packets can arrive this late.
const MaxLateness = 8192

// stamp is the place of a user event in the order of all.
type stamp struct {
	ltime   lamport.Time
	sent    uint64
	name    string
	payload []byte
}

func (e *User) stamp() stamp { return stamp{e.LTime, e.Sent, e.Name, e.Payload} }

// compare gives the same order on all members. The two sides of a partition use the same Lamport
// times, so the clocks of the senders decide a tie, and then the content.
func (s stamp) compare(other stamp) int {
	return cmp.Or(
		cmp.Compare(s.ltime, other.ltime),
		cmp.Compare(s.sent, other.sent),
		cmp.Compare(s.name, other.name),
		bytes.Compare(s.payload, other.payload),
	)
}

// before reports whether an event is known to be older than another one.
func (s stamp) before(other stamp) bool {
	tieWithoutClock := s.ltime == other.ltime && s.sent == 0
	return !tieWithoutClock && s.compare(other) < 0
}

type newestUser struct {
	stamp
	coalesce bool
}

// order remembers the newest user event of each name that was passed on. The zero value is empty.
type order struct {
	newest  map[string]newestUser
	pruneAt int // size of newest at which old names are removed
}

// pass returns the event to pass on: e, a copy with the flag Late, or nil if it is superseded.
func (o *order) pass(e *User) *User {
	newest := o.newest[e.Name]
	if !e.stamp().before(newest.stamp) {
		o.remember(e, newest)
		return e
	}

	// The event is late. Serf's exchanges of state drop both Sent and Coalesce, so an event without
	// Sent may have lost its flag. Then the flag of the newer event decides.
	flagMayBeLost := e.Sent == 0
	if e.Coalesce || (flagMayBeLost && newest.coalesce) {
		return nil
	}
	late := *e
	late.Late = true
	return &late
}

// remember records e as the newest event of its name. old is the record so far.
func (o *order) remember(e *User, old newestUser) {
	if o.newest == nil {
		o.newest = map[string]newestUser{}
	}

	// Forget the names whose newest event is more than MaxLateness behind. Events that are even
	// older are rejected before they arrive here.
	if len(o.newest) >= o.pruneAt {
		maps.DeleteFunc(o.newest, func(_ string, n newestUser) bool {
			return n.ltime < e.LTime && e.LTime-n.ltime > MaxLateness
		})
		o.pruneAt = max(MaxLateness, 2*len(o.newest))
	}

	// An event without Sent does not replace the record of the same Lamport time.
	if e.Sent != 0 || e.LTime != old.ltime {
		o.newest[e.Name] = newestUser{e.stamp(), e.Coalesce}
	}
}
