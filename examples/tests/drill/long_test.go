//go:build long

package main

import (
	"strings"
	"testing"
)

func TestFixedSeeds(t *testing.T) { testDrills(t, options{fixed: true}) }

// TestTwin has cases in which chance decides nothing: either no request may fail, or those of the twin
// fail for much longer.
func TestTwin(t *testing.T) {
	testDrills(t, options{seed: 1, procedure: twinPrefix + strings.Join([]string{
		"full-link@haproxy+nginx",
		"overload+lbsync-kill@haproxy+nginx+service",
		"new-primary@primary",
		"agent-stop+full-disk@haproxy+database+redis",
		"primary-check-hangs@haproxy+service",
	}, ",")})
}

// TestTwinFaults runs each fault alone, and what gossip must do better than its twin.
func TestTwinFaults(t *testing.T) { testDrills(t, options{procedure: twinPrefix + "all", seed: 1}) }

func TestTwinPairs(t *testing.T) {
	testDrills(t, options{procedure: twinPrefix + "pairs", seed: 1, count: 24})
}
