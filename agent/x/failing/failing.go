// Package failing describes a rollout that was promoted although requests still fail. That happens
// if an outage at its start excuses a release that fails as many requests. The command line, the Go
// client and the Terraform provider all report it, each with its own remedy. It is pure.
package failing

import (
	"fmt"

	"github.com/gossip/gossip/agent/api"
)

// AfterPromotion reports whether a rollout was promoted while too many requests failed.
func AfterPromotion(r api.Rollout) bool {
	return r.State == api.RolloutPromoted && r.FailedShare != 0
}

// Revertible reports whether a rollout has replaced an earlier value, to which a user can return.
// A restart and a repair install the value that was there before.
func Revertible(r api.Rollout) bool {
	return r.StableVersion != 0 && !r.Options.Restart && !r.Options.Repair
}

// Clause describes a share of failed requests, from 0 to 1. It begins in lower case.
func Clause(failedShare float64) string {
	return fmt.Sprintf("requests still fail: %.1f%% of the last ones got 5xx or no answer",
		100*failedShare)
}
