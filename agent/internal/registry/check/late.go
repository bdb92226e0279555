package check

import (
	"context"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/internal/system/strain"
	"github.com/gossip/gossip/agent/service"
)

// This file tells a long queue from a hang. The request of an HTTP check stays open after its run has
// timed out. A busy instance then keeps answering, although late. A hung one is silent. That adds no
// request and no run: checks that overlap would overload a server with a costly health page.
//
// Timeouts alone cannot show an overload, because servers that hang after a pause look the same. A
// first timeout after a slow answer counts as late, because the checks of one overload time out up
// to 12 s apart.

// Late is for Config.Simulate. It stands for a run that times out while late answers arrive.
const Late service.Status = "late"

const (
	// lateTimeouts is how long a request may wait, in timeouts of its check.
	lateTimeouts = 5
	// Each open request has a connection. One that gets no place ends at its timeout.
	maxOpen = overbooking * maxRequests

	// A run shows a queue if it takes more than 1/busyPart of its timeout, and more than busyLeast.
	// Any host has shorter delays now and then.
	busyPart  = 4
	busyLeast = time.Second
	// busyKeep outlasts the relief that an instance gets when the late ones serve again.
	busyKeep = 5 * time.Minute
)

// noteLoad updates Result.Busy and check.growing after a run. The caller holds Runner.mu.
func (c *check) noteLoad(now time.Time, run service.Status, took time.Duration) {
	slow := run == TimedOut || run == Late || took > max(c.def.Timeout/busyPart, busyLeast)
	queued := slow && c.def.Type == definition.TypeHTTP && !c.result.Passed.IsZero() // a slow start is no queue
	if queued {
		c.slowAt = now
	}
	c.growing = queued && c.slowPass
	c.slowPass = queued && run == service.Passing
	c.result.Busy = now.Sub(c.slowAt) < busyKeep
}

// backlog has the requests of one check that wait for a late answer.
type backlog struct {
	life   context.Context
	cancel context.CancelFunc // ends all requests
	// silence ends Result.Late. It is nil without a recent late answer. Runner.mu guards it.
	silence *time.Timer
}

// backlogOf returns the backlog for the next run of a check, or nil if its request ends with the run. A
// late answer counts only if the instance has passed, and has reported no error since. So a release that
// is slow from its start gets no traffic. The caller holds mu.
func (r *Runner) backlogOf(c *check) *backlog {
	if c.def.Type != definition.TypeHTTP || c.result.Passed.IsZero() || r.cfg.Simulate != nil {
		c.dropBacklog()
		return nil
	}
	if c.backlog == nil {
		c.backlog = new(backlog)
		c.backlog.life, c.backlog.cancel = context.WithCancel(r.life)
	}
	return c.backlog
}

// dropBacklog ends the open requests of a check. The caller holds Runner.mu.
func (c *check) dropBacklog() {
	if c.backlog == nil {
		return
	}
	c.backlog.cancel()
	if c.answeredLate() {
		c.backlog.silence.Stop()
	}
	c.backlog = nil
}

// answeredLate reports whether the present backlog got a late answer lately. The caller holds Runner.mu.
func (c *check) answeredLate() bool { return c.backlog != nil && c.backlog.silence != nil }

// probePatiently runs a check once, and returns at its timeout at the latest. The request then stays in b.
func (r *Runner) probePatiently(ctx context.Context, c *check, b *backlog) outcome {
	select {
	case r.open <- struct{}{}:
	default:
		return r.probe(ctx, c.def)
	}

	ctx, cancel := strain.WithTimeout(ctx, c.def.Timeout, timeoutCause(c.def))
	defer cancel()
	inTime := make(chan outcome)
	r.running.Go(func() {
		patient := c.def
		patient.RunTimeout = c.def.Timeout
		patient.Timeout *= lateTimeouts
		sent := time.Now()
		out := r.probe(b.life, patient)
		<-r.open

		select {
		case inTime <- out:
		case <-ctx.Done():
			// Any other late answer is only a timeout. An overloaded instance often ends a request with an
			// error, which must not keep it from failing open.
			if out.status == service.Passing || out.status == redirected {
				r.noteLateAnswer(c, b, sent)
			}
		}
	})

	select {
	case out := <-inTime:
		return out
	case <-ctx.Done():
		return unanswered(ctx, c.def, describeHTTP(c.def), ctx.Err())
	}
}

// noteLateAnswer makes a check late. It does not count for the thresholds, because its run has counted.
func (r *Runner) noteLateAnswer(c *check, b *backlog, sent time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if c.backlog != b || sent.Before(c.result.Passed) {
		return
	}
	c.renewPass(sent)
	r.reportLateness(c)

	// With a steady queue, the answers are as far apart as the requests: at most an interval and a
	// timeout. The second timeout lets the queue grow.
	if b.silence != nil {
		b.silence.Stop()
	}
	var silence *time.Timer
	silence = time.AfterFunc(c.def.Interval+2*c.def.Timeout, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if c.backlog == b && b.silence == silence {
			b.silence = nil
			c.result.Late = false
			r.reportLateness(c)
		}
	})
	b.silence = silence
}

// reportLateness reports a change between two runs. The caller holds mu.
func (r *Runner) reportLateness(c *check) {
	if c.reportOutdated(time.Now()) {
		r.report(c)
	}
}
