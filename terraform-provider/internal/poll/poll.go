// Package poll repeats a function until it succeeds or the time is up.
package poll

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// MinTry is the minimum time for one try. On a slow machine, an agent may need seconds to respond.
const MinTry = 10 * time.Second

// Error reports that no try succeeded in time.
type Error struct {
	Elapsed time.Duration
	Last    error // of the last complete try; nil if it returned false without an error
	Cause   error // context.DeadlineExceeded or context.Canceled
}

func (e *Error) Error() string {
	if e.Last == nil {
		return fmt.Sprintf("no success after %s", e.Elapsed)
	}
	return fmt.Sprintf("gave up after %s: %v", e.Elapsed, e.Last)
}

func (e *Error) Unwrap() []error { return []error{e.Cause, e.Last} }

// Until calls try until it returns true, with a pause between two calls. When ctx ends, it returns
// an [*Error]. It continues after an error of try, unless the error has a method Permanent that
// returns true.
//
// No new try starts after the deadline of ctx. A try in progress may continue until it has run for
// minTry. So even with a short timeout, the first try can return a useful result.
func Until(ctx context.Context, pause, minTry time.Duration, try func(context.Context) (bool, error)) error {
	start := time.Now()
	var last error
	for {
		ok, cutShort, err := once(ctx, minTry, try)
		var final interface{ Permanent() bool }
		switch {
		case err == nil && ok:
			return nil
		case errors.As(err, &final) && final.Permanent():
			return err
		case err != nil && cutShort && last != nil:
			// Keep the earlier error, which says more than a timeout.
		default:
			last = err
		}

		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
		if ctx.Err() != nil {
			return &Error{Elapsed: time.Since(start), Last: last, Cause: ctx.Err()}
		}
	}
}

// once calls try, and extends the deadline of ctx if it leaves less than minTry. cutShort reports
// whether the deadline or an interruption ended the call.
func once(
	ctx context.Context, minTry time.Duration, try func(context.Context) (bool, error),
) (ok, cutShort bool, err error) {
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline {
		ok, err = try(ctx)
		return ok, ctx.Err() != nil, err
	}

	if enough := time.Now().Add(minTry); deadline.Before(enough) {
		deadline = enough
	}
	tryCtx, cancel := context.WithDeadline(context.WithoutCancel(ctx), deadline)
	defer cancel()

	// An interruption of ctx still ends the try at once.
	stop := context.AfterFunc(ctx, func() {
		if errors.Is(ctx.Err(), context.Canceled) {
			cancel()
		}
	})
	defer stop()

	ok, err = try(tryCtx)
	// Operations may notice the deadline slightly earlier than the context, so read the clock, too.
	cutShort = tryCtx.Err() != nil || !time.Now().Before(deadline)
	return ok, cutShort, err
}
