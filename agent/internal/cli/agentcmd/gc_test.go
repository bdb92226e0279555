package agentcmd

import (
	"context"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"time"
)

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

// Not parallel: it measures the heap of the process.
func TestGarbageOfGrowthIsReturned(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(gcPercent))
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { followHeap(ctx) })
	kept, temporary := make([]byte, 2*largeRoom), make([]byte, largeRoom)
	poll := time.Tick(10 * time.Millisecond)
	for heapBytes("/gc/gogc:percent") >= gcPercent { // only a large heap lowers it; a small, busy one raises it
		runtime.GC()
		<-poll
	}
	before := heapBytes("/memory/classes/heap/objects:bytes")
	runtime.KeepAlive(temporary)
	for began := time.Now(); heapBytes("/memory/classes/heap/objects:bytes") > before-largeRoom/2; <-poll {
		if time.Since(began) > 10*afterGrowth {
			t.Fatal("the garbage is still there")
		}
	}
	runtime.KeepAlive(kept)
}
