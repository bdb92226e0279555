//go:build long

package main

import "testing"

func TestFixedSeeds(t *testing.T) { testDrills(t, options{fixed: true}) }

// TestNewSeeds runs each procedure once, with seeds from the clock.
func TestNewSeeds(t *testing.T) { testDrills(t, options{count: len(procedures)}) }

// TestTwinFaults runs each fault alone, and what gossip must do better than its twin.
func TestTwinFaults(t *testing.T) { testDrills(t, options{procedure: twinPrefix + "all", seed: 1}) }

func TestTwinPairs(t *testing.T) {
	testDrills(t, options{procedure: twinPrefix + "pairs", seed: 1, count: 24})
}
