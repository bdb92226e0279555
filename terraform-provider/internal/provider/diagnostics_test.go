package provider

import (
	"context"
	"testing"
	"time"

	"github.com/gossip/gossip/terraform-provider/internal/membership"
	"github.com/gossip/gossip/terraform-provider/internal/poll"
)

// After an interrupt, the error says so, and contains no advice.
func TestInterruptedIsExplained(t *testing.T) {
	t.Parallel()
	end := &poll.Error{Elapsed: 3 * time.Second, Cause: context.Canceled}
	for err, want := range map[error]string{
		&membership.WaitError{Elapsed: 3 * time.Second, Cause: context.Canceled}: "Interrupted after 3s while waiting for members.",
		&gateError{what: `the query "release"`, end: end}:                        `Interrupted after 3s while waiting for the result of the query "release".`,
	} {
		if got := explain(err); got != want {
			t.Errorf("%v is explained as %q, want %q", err, got, want)
		}
	}
}
