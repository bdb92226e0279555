package strain

import (
	"context"
	"time"

	"github.com/gossip/gossip/agent/internal/system/life"
)

// parts is the number of timers that measure a time limit. A pause costs at most one of them.
const parts = 8

// Extensions gives back the time in which the process did not run. It does so at most MaxSlowdown
// times, so that a time limit also ends on a host that is always late.
type Extensions int

// Grant returns by how much a time limit is extended for lost time: at most by limit.
func (e *Extensions) Grant(lost, limit time.Duration) time.Duration {
	if lost < Step || *e >= MaxSlowdown {
		return 0
	}
	*e++
	return min(lost, limit)
}

// WithTimeout is context.WithTimeoutCause, but counts only the time in which the process runs. The
// context has no deadline of its own.
func WithTimeout(ctx context.Context, limit time.Duration, cause error) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		timedOut := countDown(limit, func(d time.Duration) bool { return life.Sleep(ctx, d) == nil })
		if timedOut {
			cancel(cause)
		}
	}()
	return ctx, func() { cancel(nil) }
}

// countDown reports whether the time is up. It returns false as soon as wait does.
func countDown(limit time.Duration, wait func(time.Duration) bool) bool {
	var extensions Extensions
	for left := limit; left > 0; {
		part := min(left, limit/parts+1)
		began := time.Now()
		if !wait(part) {
			return false
		}
		lost := time.Since(began) - part
		left += extensions.Grant(lost, part) - part
	}
	return true
}
