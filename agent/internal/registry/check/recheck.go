package check

import (
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// RunNow runs a check without waiting for its interval, unless it is running or is a ttl check.
func (r *Runner) RunNow(id string) {
	r.with(id, func(c *check) {
		if c.def.Type != definition.TypeTTL && c.cancel == nil {
			c.timer.Reset(0)
		}
	})
}

// Recheck clears Result.Raw and runs the check at once. The next raw result is that of a run that
// started after the call, or of a later report.
func (r *Runner) Recheck(id string) { r.with(id, (*check).restart) }

// Invalidate is Recheck, and makes the check critical until its next result.
func (r *Runner) Invalidate(id, why string) {
	r.with(id, func(c *check) {
		if c.result.Raw == service.Critical {
			why = c.result.Output
		}
		c.tracker = tracker{} // the first result counts at once
		r.set(c, service.Critical, why)
		c.restart()
	})
}

// Remeasure is Recheck, and lets the next result count at once, without thresholds.
func (r *Runner) Remeasure(id string) {
	r.with(id, func(c *check) {
		c.tracker = tracker{}
		c.result.Passed = time.Time{} // the agent may have missed an error
		c.restart()
	})
}

// Discard drops the result of a check, unless it has a raw one. It is then critical until its next
// result, whatever its initial status is.
func (r *Runner) Discard(id string) {
	r.with(id, func(c *check) {
		if c.result.Raw == "" {
			c.result = Result{Status: service.Critical}
			c.reported = Result{Status: service.Critical}
		}
	})
}

func (r *Runner) with(id string, do func(*check)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c := r.checks[id]; c != nil && !c.removed {
		do(c)
	}
}

// restart clears the raw result, and starts a new run. The caller holds Runner.mu.
func (c *check) restart() {
	c.result.Raw = ""
	c.dropBacklog()
	switch {
	case c.def.Type == definition.TypeTTL:
		// Only a report gives it a new result.
	case c.cancel != nil:
		// It is running. Runner.start drops that result, and runs it again.
		c.stale = true
		c.cancel()
	default:
		c.timer.Reset(0)
	}
}

// Next returns a channel that is closed at the next result of any check, or the next call of Set.
func (r *Runner) Next() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next == nil {
		r.next = make(chan struct{})
	}
	return r.next
}

// Wake closes the channel of Next.
func (r *Runner) Wake() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wake()
}

// wake is Wake for callers that hold mu.
func (r *Runner) wake() {
	if r.next != nil {
		close(r.next)
		r.next = nil
	}
}
