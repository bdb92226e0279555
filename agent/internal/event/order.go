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

// Position is the place of a user event in the order of all.
type Position struct {
	LTime lamport.Time
	Stamp lamport.Stamp
	Sent  uint64
}

// Position returns the place of the event.
func (e *User) Position() Position { return Position{e.LTime, e.Stamp, e.Sent} }

// Compare orders two events. Stamps decide, and then Lamport times. Both only rise from one event to
// the next that a sender has seen, so no clock can put an event before such a one. Each event has a
// fixed key, so the order is transitive, and the same on all members.
//
// Only Lamport times decide if a stamp is missing, or if the sender may have seen the other event
// without its stamp. That keeps the first property in a cluster with Serf, but not the second.
func (p Position) Compare(other Position) int {
	byLamport := cmp.Or(cmp.Compare(p.LTime, other.LTime), cmp.Compare(p.Sent, other.Sent))
	stamped := p.Stamp.IsSet() && other.Stamp.IsSet()
	if !stamped || p.LTime <= other.Stamp.After || other.LTime <= p.Stamp.After {
		return byLamport
	}
	return cmp.Or(cmp.Compare(p.Stamp.Millis, other.Stamp.Millis), byLamport)
}

// undecided reports whether only a clock could order the events, and the first has none.
func (p Position) undecided(other Position) bool {
	return p.LTime == other.LTime && p.Sent == 0 && !p.Stamp.IsSet()
}

// Before reports whether an event is known to be older than another one.
func (p Position) Before(other Position) bool { return !p.undecided(other) && p.Compare(other) < 0 }

// rank is a Position with the content of its event, which decides a tie.
type rank struct {
	Position
	name    string
	payload []byte
}

func (e *User) rank() rank { return rank{e.Position(), e.Name, e.Payload} }

func (r rank) compare(other rank) int {
	return cmp.Or(
		r.Compare(other.Position),
		cmp.Compare(r.name, other.name),
		bytes.Compare(r.payload, other.payload),
	)
}

func (r rank) before(other rank) bool { return !r.undecided(other.Position) && r.compare(other) < 0 }

type newestUser struct {
	rank
	coalesce bool
}

// order remembers the newest user event of each name that was passed on. The zero value is empty.
type order struct {
	newest  map[string]newestUser
	pruneAt int // size of newest at which old names are removed
}

// pass returns the event to pass on: e, a copy with the flag Late, or nil if it is superseded. e has
// that flag already if it is older than an event of the History.
func (o *order) pass(e *User) *User {
	newest := o.newest[e.Name]
	if !e.Late && !e.rank().before(newest.rank) {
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
			return n.LTime < e.LTime && e.LTime-n.LTime > MaxLateness
		})
		o.pruneAt = max(MaxLateness, 2*len(o.newest))
	}

	// An event without Sent does not replace the record of the same Lamport time.
	if e.Sent != 0 || e.LTime != old.LTime {
		o.newest[e.Name] = newestUser{e.rank(), e.Coalesce}
	}
}
