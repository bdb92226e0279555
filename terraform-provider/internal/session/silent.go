package session

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// This file describes peers and addresses that are tried one at a time, so that silent ones can use
// up the time of the others.

var (
	// ErrNoAnswer is the result of the peer that was being contacted when the time ran out.
	ErrNoAnswer = errors.New("no answer before the timeout")
	// ErrNotTried is the result of a peer or address whose turn has not come before the timeout.
	ErrNotTried = errors.New("not tried")
)

// expired reports whether the deadline of ctx has passed. A connection can notice that shortly
// before ctx does.
func expired(ctx context.Context) bool {
	deadline, ok := ctx.Deadline()
	return ok && !time.Now().Before(deadline)
}

// withTime adds the duration of a failed attempt to its error, unless it has failed at once.
func withTime(err error, took time.Duration) error {
	if took = took.Round(100 * time.Millisecond); took == 0 {
		return err
	}
	return fmt.Errorf("%w (after %s)", err, took)
}

// addressesError has the error of each of several addresses of agents.
type addressesError struct {
	addrs []string
	errs  []error
}

func (e addressesError) Error() string {
	var b strings.Builder
	b.WriteString("no address has answered:")
	for i, err := range e.errs {
		fmt.Fprintf(&b, "\n  - %s: %v", e.addrs[i], err)
	}
	return b.String()
}

func (e addressesError) Unwrap() []error { return e.errs }
