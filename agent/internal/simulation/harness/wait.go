// Package harness waits for conditions and runs programs in the tests of this module. It imports
// nothing of the agent, so the tests of all packages can use it.
package harness

import (
	"fmt"
	"testing"
	"time"
)

// Patience limits waits in real time. It is much longer than any operation takes, so that only errors
// exceed it.
const Patience = 90 * time.Second

// Interval is the usual pause between two checks in real time.
const Interval = 10 * time.Millisecond

// Poll calls check until it returns nil. After the limit, Poll returns the last error. It also works in
// virtual time.
func Poll(limit, interval time.Duration, check func() error) error {
	for start := time.Now(); ; time.Sleep(interval) {
		err := check()
		if err == nil {
			return nil
		}
		if time.Since(start) > limit {
			return fmt.Errorf("after %v: %w", limit, err)
		}
	}
}

// Within is Poll for a test, which fails after the limit. It returns how long it has waited.
func Within(tb testing.TB, limit, interval time.Duration, check func() error) time.Duration {
	tb.Helper()
	start := time.Now()
	if err := Poll(limit, interval, check); err != nil {
		tb.Fatal(err)
	}
	return time.Since(start)
}

// Eventually is Within with Patience.
func Eventually(tb testing.TB, check func() error) {
	tb.Helper()
	Within(tb, Patience, Interval, check)
}

// Until is Poll with Patience, for a condition that what describes.
func Until(what string, cond func() bool) error { return Poll(Patience, Interval, That(what, cond)) }

// That returns the check for a condition that what describes.
func That(what string, cond func() bool) func() error {
	return func() error {
		if !cond() {
			return fmt.Errorf("still waiting for: %s", what)
		}
		return nil
	}
}
