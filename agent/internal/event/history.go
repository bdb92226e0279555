package event

import (
	"cmp"
	"hash/fnv"
	"maps"
	"slices"

	"github.com/gossip/gossip/agent/internal/wire/lamport"
)

// maxHistory limits the names in a History. At the limit, it forgets the older half.
const maxHistory = 512

// History is what an agent knows of the user events of its earlier runs, and of those from before its
// join. Their highest Lamport time is not enough: after a partition, a higher time can belong to an
// older event, which must not run, and a lower time to a newer one, which must.
//
// It has neither names nor payloads. The zero value is empty.
type History struct {
	Coverage
	// Newest has the stamped event with the highest stamp of each name. Sent is not kept.
	Newest map[NameHash]Position
}

// Coverage describes all events of a History.
type Coverage struct {
	UpTo     lamport.Time  // their highest Lamport time
	Unlisted lamport.Time  // up to this time, History.Newest may lack some
	Stamp    lamport.Stamp // covers theirs
}

// NameHash stands for the name of an event.
type NameHash uint64

// HashName returns the NameHash of a name.
func HashName(name string) NameHash {
	h := fnv.New64a()
	_, _ = h.Write([]byte(name))
	return NameHash(h.Sum64())
}

// Add records an event.
func (h *History) Add(name NameHash, p Position) {
	if !p.Stamp.IsSet() {
		h.AddUnstamped(p.LTime)
		return
	}

	newest, listed := h.Newest[name]
	if !listed && len(h.Newest) >= maxHistory {
		h.forgetOlderHalf()
	}
	h.Cover(Coverage{UpTo: p.LTime, Stamp: p.Stamp})
	if listed && !outranks(p, newest) {
		return
	}

	if h.Newest == nil {
		h.Newest = map[NameHash]Position{}
	}
	p.Sent = 0
	h.Newest[name] = p
}

// outranks compares only the keys of two stamped events. Unlike Position.Compare, that is always
// transitive, so an event that outranks the newest of its name is none of the recorded ones.
func outranks(p, other Position) bool {
	return cmp.Or(cmp.Compare(p.Stamp.Millis, other.Stamp.Millis), cmp.Compare(p.LTime, other.LTime)) > 0
}

func (h *History) forgetOlderHalf() {
	var times []lamport.Time
	for _, p := range h.Newest {
		times = append(times, p.LTime)
	}
	slices.Sort(times)
	median := times[len(times)/2-1]

	maps.DeleteFunc(h.Newest, func(_ NameHash, p Position) bool { return p.LTime <= median })
	h.Unlisted = h.UpTo // an older event of a forgotten name can have any of these times
}

// AddUnstamped records that there were events up to a time, whose stamps are unknown.
func (h *History) AddUnstamped(upTo lamport.Time) {
	h.Cover(Coverage{UpTo: upTo, Unlisted: upTo, Stamp: lamport.Stamp{After: upTo}})
}

// Complete adds the events that only the saved event clock shows. Serf and version 0.11.0 advance that
// clock, but write no history.
func (h *History) Complete(eventClock lamport.Time) {
	if eventClock > h.UpTo {
		h.AddUnstamped(eventClock)
	}
}

// Cover extends the Coverage.
func (h *History) Cover(c Coverage) {
	h.UpTo = max(h.UpTo, c.UpTo)
	h.Unlisted = max(h.Unlisted, c.Unlisted)
	h.Stamp = h.Stamp.Merge(c.Stamp)
}

// Lacks reports whether an event is certainly none of the recorded ones, and newer than those of its
// name.
func (h *History) Lacks(name NameHash, p Position) bool {
	if p.LTime <= h.Unlisted || !p.Stamp.IsSet() {
		return false
	}
	newest, listed := h.Newest[name]
	if listed && p.LTime == newest.LTime {
		return p.Stamp.Repeats(newest.Stamp) // equal events of several senders have run as one
	}
	return !listed || outranks(p, newest)
}

// HasNewer reports whether a newer event of the name is recorded.
func (h *History) HasNewer(name NameHash, p Position) bool {
	newest, listed := h.Newest[name]
	return listed && p.Before(newest)
}

// Clone returns a copy that shares no memory.
func (h *History) Clone() History {
	clone := History{Coverage: h.Coverage}
	if len(h.Newest) > 0 {
		clone.Newest = maps.Clone(h.Newest)
	}
	return clone
}
