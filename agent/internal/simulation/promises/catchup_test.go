package promises

import "time"

const (
	catchUpLimit = 2 * time.Minute // the longest wait for entry handlers, without await_entry_handlers
	idleCatchUp  = time.Second     // the wait of a ready host if no entry was ever written
)

// catchUp is the wait of a host for its entry handlers. The host is in maintenance meanwhile.
type catchUp struct {
	held truth
	ends time.Time // at the latest
}

// beginCatchUp applies a start. A new host waits, and so does one that was stopped while it waited.
func (m *model) beginCatchUp(h *member, blank bool) {
	if !m.awaits {
		return
	}
	h.catchUp.ends = after(catchUpLimit)
	if blank {
		h.catchUp.held = maybe
	}
}

// advanceCatchUp ends the wait soon after the host has the entries of its cluster. Until then, any
// write may be one that it has missed.
func (m *model) advanceCatchUp(h *member) {
	c := &h.catchUp
	if !h.running {
		return
	}
	if c.held != no { // keep_critical needs a pass outside of maintenance
		for slot := range h.instances {
			h.instances[slot].passed.least = time.Time{}
		}
	}
	if passed(c.ends) {
		c.held = no
		return
	}

	bound := idleCatchUp
	if m.count > 0 || m.unavailable > 0 { // or rollouts write
		c.held = maybe
		bound = handlerBound
	}
	if (h.wasReady || m.mustBeReady(h)) && !m.crowded(h) {
		c.ends = earliest(c.ends, after(bound))
	}
}
