package main

import (
	"slices"
	"strings"

	"github.com/gossip/gossip/agent/api"
)

// untested is api.Rollout.Untested. Agents of 0.5.0 have only the warning.
func untested(r api.Rollout) bool {
	return r.Untested || slices.ContainsFunc(r.Warnings, func(w string) bool { return strings.HasPrefix(w, "the error rate ") })
}
