//go:build long

package main

import (
	"strings"
	"testing"
)

func TestFixedSeeds(t *testing.T) { testDrills(t, options{fixed: true}) }

// TestNewSeeds runs each procedure once, with seeds from the clock.
func TestNewSeeds(t *testing.T) { testDrills(t, options{count: len(procedures)}) }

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

// The tests TestTwinFaults* run each fault alone, and what gossip must do better than its twin.
func TestTwinFaults0(t *testing.T) { testTwinFaults(t, 0) }
func TestTwinFaults1(t *testing.T) { testTwinFaults(t, 1) }

// testTwinFaults takes every other case. All together would be too long for one part of a run.
func testTwinFaults(t *testing.T, first int) {
	var cases []string
	for i, s := range twinSpecs(twinPrefix+"all", 1, 1) {
		if i%2 == first {
			cases = append(cases, strings.TrimPrefix(s.procedure, twinPrefix))
		}
	}
	testDrills(t, options{procedure: twinPrefix + strings.Join(cases, ","), seed: 1})
}

func TestTwinPairs(t *testing.T) {
	testDrills(t, options{procedure: twinPrefix + "pairs", seed: 1, count: 24})
}
