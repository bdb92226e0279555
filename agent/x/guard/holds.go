package guard

import (
	"slices"
	"time"
)

// Holds decides like [Decide], but holds each removal no longer than Limit. Otherwise members that
// are gone would stay forever if the view is never trusted again. After Limit a member is removed
// in spite of all rules, and only added again if it is wanted. The zero value has no limit.
type Holds struct {
	Limit time.Duration // 0 means no limit

	since map[string]time.Time // start of each hold
}

// Decide applies the rules of [Decide], and also removes the members that have been held for Limit.
// The time must not run backwards between calls.
func (h *Holds) Decide(now time.Time, r Request) Decision {
	// A hold keeps a member in the set although it is not wanted. Take the members whose holds have
	// expired out of r.Current, so that Decide cannot hold them again.
	var expired []string
	if h.Limit > 0 && len(h.since) > 0 {
		kept := make([]string, 0, len(r.Current))
		for _, name := range r.Current {
			start, held := h.since[name]
			if held && now.Sub(start) >= h.Limit && !slices.Contains(r.Wanted, name) {
				expired = append(expired, name)
			} else {
				kept = append(kept, name)
			}
		}
		r.Current = kept
	}

	d := Decide(r)

	// Record when each hold began, and find the first that will expire.
	since := make(map[string]time.Time, len(d.Held))
	for _, held := range d.Held {
		at, known := h.since[held.Name]
		if !known {
			at = now
		}
		since[held.Name] = at

		end := at.Add(h.Limit)
		earliest := d.Until.IsZero() || end.Before(d.Until)
		if h.Limit > 0 && earliest {
			d.Until = end
		}
	}

	// Report the members with expired holds as removed.
	expired = sorted(expired)
	for _, name := range expired {
		// Keep the start of the hold: if the caller requests this removal again, it is still expired.
		since[name] = h.since[name]
		if !r.Left[name] {
			d.Failed++
		}
	}
	d.Removed = sorted(append(d.Removed, expired...))
	h.since = since
	return d
}
