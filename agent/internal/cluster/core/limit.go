package core

import (
	"fmt"
	"math"
	"time"

	"golang.org/x/time/rate"
)

// Rate limits of user events for the whole cluster, in shares. An event costs one share, and one
// more for each eventShare bytes. Every agent receives every event, so each agent counts the events
// of all. When the rate is used up, an agent may still send eventReserve events a second. Otherwise
// one misconfigured agent could block the events of all others.
const (
	eventRate    = 4096
	eventBurst   = 1024
	eventShare   = 256
	eventReserve = 16
)

// EventRateError rejects a user event because the cluster carries too many.
type EventRateError struct{ Wait time.Duration }

func (e *EventRateError) Error() string {
	return fmt.Sprintf("too many user events: the cluster carries %d a second; try again in %v", eventRate, e.Wait)
}

// eventLimit applies the rate limits.
type eventLimit struct{ all, reserve *rate.Limiter }

func newEventLimit() eventLimit {
	return eventLimit{
		all:     rate.NewLimiter(eventRate, eventBurst),
		reserve: rate.NewLimiter(eventReserve, eventReserve),
	}
}

func shares(size int) int { return 1 + size/eventShare }

// admit returns an *EventRateError if an event of size bytes exceeds the limits.
func (l *eventLimit) admit(now time.Time, size int) error {
	n := shares(size)
	missing := float64(n) - l.all.TokensAt(now)
	if missing <= 0 {
		return nil
	}

	// The cluster has used up its rate, so only the reserve of this agent is left.
	if l.reserve.AllowN(now, min(n, eventReserve)) {
		return nil
	}
	wait := time.Duration(missing / eventRate * float64(time.Second))
	return &EventRateError{max(wait.Round(time.Millisecond), time.Millisecond)}
}

// count counts an event that goes to all members, whatever its origin. It takes only the shares
// that are left, so that a flood does not block events after its end. It rounds them up, or each of
// several busy agents could use the whole rate.
func (l *eventLimit) count(now time.Time, size int) {
	left := int(math.Ceil(l.all.TokensAt(now)))
	l.all.ReserveN(now, min(shares(size), max(left, 0)))
}
