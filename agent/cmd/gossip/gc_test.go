package main

import "testing"

func TestHeapGrowth(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		mib        uint64
		calm, busy int
	}{{0, 50, 250}, {2, 50, 250}, {6, 50, 100}, {20, 50, 50}, {100, 32, 32}, {500, 15, 15}} {
		if calm, busy := heapGrowth(tt.mib<<20, false), heapGrowth(tt.mib<<20, true); calm != tt.calm || busy != tt.busy {
			t.Errorf("%d MiB may grow by %d %%, or busy by %d %%; want %d and %d", tt.mib, calm, busy, tt.calm, tt.busy)
		}
	}
}
