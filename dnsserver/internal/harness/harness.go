// Package harness waits for conditions in the tests of this module, which must not depend on the agent.
package harness

import (
	"fmt"
	"testing"
	"time"
)

// Eventually calls check until it returns nil. After a minute, the test fails with the last error.
func Eventually(tb testing.TB, check func() error) {
	tb.Helper()
	start := time.Now()
	for {
		err := check()
		if err == nil {
			return
		}
		if time.Since(start) > time.Minute {
			tb.Fatalf("after a minute: %v", err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// Until is Eventually for a condition that what describes.
func Until(tb testing.TB, what string, cond func() bool) {
	tb.Helper()
	Eventually(tb, func() error {
		if !cond() {
			return fmt.Errorf("still waiting for: %s", what)
		}
		return nil
	})
}
