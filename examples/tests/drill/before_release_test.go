//go:build long && release

package main

import "testing"

// TestNewSeeds runs each procedure once, with seeds from the clock.
func TestNewSeeds(t *testing.T) { testDrills(t, options{count: len(procedures)}) }
