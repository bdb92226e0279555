package check

import (
	"context"
	"fmt"
	"time"

	"github.com/gossip/gossip/agent/internal/registry/definition"
	"github.com/gossip/gossip/agent/service"
)

// TimedOut is the status of a run that got neither an answer nor a refusal in time. Its result is
// critical. Config.Simulate may return it.
const TimedOut service.Status = "timed out"

// unanswered returns the outcome of a run that has failed without a sign of an error in the service.
// If it checks the instance itself and its time is up, the status is TimedOut instead of critical.
func unanswered(ctx context.Context, c definition.Check, what string, err error) outcome {
	o := failed(ctx, what, err)
	if c.AtInstance && o.status == service.Critical && ctx.Err() != nil {
		o.status = TimedOut
	}
	return o
}

func timeoutCause(c definition.Check) error {
	return fmt.Errorf("no complete answer within %v", c.Timeout)
}

// TimedOut reports whether the check is critical, and has only timed out since it passed.
func (r Result) TimedOut() bool { return r.Status == service.Critical && !r.Passed.IsZero() }

// LatePass returns Passed if the check is critical, but still answers after its timeout. Otherwise it
// returns the zero time.
func (r Result) LatePass() time.Time {
	if r.Late && r.TimedOut() {
		return r.Passed
	}
	return time.Time{}
}

// notePass updates Result.Passed and Result.Late after a run, whose status the tracker already has.
func (c *check) notePass(now time.Time, run service.Status) {
	began := now.Add(-c.result.Took)
	switch {
	case !c.def.AtInstance, run == service.Critical:
		// Only a check of the instance keeps the time, and only until a failure other than a timeout.
		c.result.Passed = time.Time{}
		c.result.Late = false
	case run == TimedOut:
		// The answers of a growing queue arrive seconds after its first timeout. Meanwhile, the instances
		// whose checks happen to run later would get all requests.
		c.result.Late = c.growing || (c.result.Late && c.answeredLate())
	case run == Late:
		c.renewPass(began)
	case c.tracker.status != service.Critical:
		c.result.Passed = began
		c.result.Late = false
	}
}

// renewPass notes a late answer. It renews a pass, or a steady overload would empty the service after
// five minutes.
func (c *check) renewPass(sent time.Time) {
	c.result.Late = !c.result.Passed.IsZero()
	if c.result.Late {
		c.result.Passed = sent
	}
}
