package trust

import (
	"cmp"
	"maps"
	"time"

	"github.com/gossip/gossip/agent/internal/view"
)

// Hold decides which failed members count as alive because this agent appears isolated. It holds
// those that failed during the isolation, or at most Burst before it: some failures are needed to
// detect it. It is not safe for concurrent use.
type Hold struct {
	// Limit is how long a member is held; 0 means not at all.
	Limit time.Duration

	members []*view.Member
	lost    map[string]loss
	since   time.Time // start of the isolation; zero if there is none
}

// loss is the failure of a member that was alive.
type loss struct {
	at     time.Time
	listed bool // the member is still in the list
}

// Apply adds the held members to an assessment of the members. It also returns when the next hold
// ends; zero means that there is none.
func (h *Hold) Apply(now time.Time, members []*view.Member, a view.Assessment) (_ view.Assessment, next time.Time) {
	h.observe(now, members, a.Confidence.Isolated)
	if !a.Confidence.Isolated {
		return a, time.Time{}
	}
	held := make(map[string]view.Mark, len(h.lost))
	for name, l := range h.lost {
		until := latest(l.at, h.since).Add(h.Limit)
		if !l.listed || !now.Before(until) {
			a.Confidence.Lapsed = true
			continue
		}
		mark := a.Marks.Of(name)
		mark.Held, mark.Until, mark.Reason = true, until, "held, because this agent appears isolated"
		held[name] = mark
		if next.IsZero() || until.Before(next) {
			next = until
		}
	}
	a.Marks = a.Marks.With(held)
	return a, next
}

// observe records new losses, and forgets those that are too old to be held.
func (h *Hold) observe(now time.Time, members []*view.Member, isolated bool) {
	if h.lost == nil {
		h.lost = map[string]loss{}
	}
	for was, is := range view.Changes(h.members, members) {
		name := cmp.Or(is, was).Name
		switch l, known := h.lost[name]; {
		case is != nil && is.Status != view.StatusFailed:
			delete(h.lost, name)
		case was != nil && was.Status == view.StatusAlive:
			h.lost[name] = loss{now, is != nil}
		case known:
			h.lost[name] = loss{l.at, is != nil}
		}
	}
	h.members = members
	if isolated && !h.since.IsZero() {
		return
	}
	maps.DeleteFunc(h.lost, func(_ string, l loss) bool { return now.Sub(l.at) > Burst })
	if h.since = (time.Time{}); isolated {
		h.since = now
	}
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
