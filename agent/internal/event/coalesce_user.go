package event

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// maxHeldUserEvents limits the held user events. At the limit they are released early, so none is
// lost.
const maxHeldUserEvents = 4096

// content is what makes two user events equal.
type content struct{ name, payload string }

// userHold holds user events for a moment, to put them in order. Of equal ones, it holds the newest.
type userHold struct {
	timer
	byName map[string]map[string]*User // and then by payload
	held   int                         // number of events in byName

	highest lamport.Time          // of the events since the last flush
	repeats bool                  // one of them is equal to a recent event
	recent  map[content]time.Time // when each event last arrived; only the last Quiescent matters
}

func newUserHold(periods Periods) userHold {
	return userHold{
		timer:  timer{periods: periods},
		byName: map[string]map[string]*User{},
		recent: map[content]time.Time{},
	}
}

// add holds e, or drops it if a newer, equal event is held. It returns false if e must be passed on
// at once: it is not coalesced, or this agent has missed it and it is its turn.
func (h *userHold) add(now time.Time, e *User) bool {
	// An exchange of state can also overtake the gossip of an event that was sent just now.
	age := now.Sub(time.UnixMilli(int64(e.Sent)))
	missed := e.Replayed && age.Abs() >= h.periods.Quiescent
	if h.periods.Quantum <= 0 || !e.Coalesce || (missed && e.LTime < e.Missing) {
		return false
	}

	key := content{e.Name, string(e.Payload)}
	if h.noteArrival(now, key) {
		h.repeats = true
	}
	h.highest = max(h.highest, e.LTime)
	h.touch(now, h.wait(e))

	if h.byName[e.Name] == nil {
		h.byName[e.Name] = map[string]*User{}
	}
	equal := h.byName[e.Name][key.payload]
	if equal == nil {
		h.held++
	}
	if equal == nil || equal.rank().compare(e.rank()) < 0 {
		h.byName[e.Name][key.payload] = e
	}

	if h.held >= maxHeldUserEvents {
		h.deadline = now // release them early
	}
	return true
}

// wait returns how long to wait for a further event after e.
func (h *userHold) wait(e *User) time.Duration {
	earlierIsMissing := e.Missing <= h.highest
	if h.repeats || earlierIsMissing || e.WithSerf {
		return h.periods.Quiescent
	}
	return cmp.Or(h.periods.Brief, h.periods.Quiescent)
}

// noteArrival records an event, and reports whether an equal one has arrived within Quiescent.
func (h *userHold) noteArrival(now time.Time, key content) (repeats bool) {
	isOld := func(_ content, at time.Time) bool { return now.Sub(at) > h.periods.Quiescent }
	if firstOfHold := h.deadline.IsZero(); firstOfHold {
		maps.DeleteFunc(h.recent, isOld)
	}

	at, seen := h.recent[key]
	h.recent[key] = now
	return seen && !isOld(key, at)
}

// takeBefore removes and returns the held events that have the name of e, and are older.
func (h *userHold) takeBefore(e *User) []Event {
	var older []*User
	for payload, held := range h.byName[e.Name] {
		if held.rank().before(e.rank()) {
			older = append(older, held)
			delete(h.byName[e.Name], payload)
		}
	}
	h.held -= len(older)
	return appendInOrder(nil, older)
}

// flush appends all held events to out.
func (h *userHold) flush(out []Event) []Event {
	held := make([]*User, 0, h.held)
	for _, byPayload := range h.byName {
		held = slices.AppendSeq(held, maps.Values(byPayload))
	}

	h.stop()
	clear(h.byName)
	h.held = 0
	h.highest = 0
	h.repeats = false
	return appendInOrder(out, held)
}

// appendInOrder sorts events, and appends them to out.
func appendInOrder(out []Event, events []*User) []Event {
	slices.SortFunc(events, func(a, b *User) int { return a.rank().compare(b.rank()) })
	for _, e := range events {
		out = append(out, e)
	}
	return out
}
