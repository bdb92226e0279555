//go:build !race

package memory

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"testing"
	"testing/synctest"

	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
)

var (
	rounds   = flag.Int("rounds", 32, "members that come and go in each phase")
	phases   = flag.Int("phases", 2, "number of measurements")
	profiles = flag.String("profiles", "", "folder for a heap profile of each phase")
)

// buffers has the only fields that may grow under churn, with their maximum numbers of elements. Add
// a field only if its code enforces a limit. It takes thousands of rounds to reach most limits.
var buffers = map[string]int{
	// Former members.
	"contact.Plan.rows":            1024,
	"gossip.returnFilter.departed": 16384,
	"history.History.members":      4096,
	"peer.Peer.callLimits":         4096,
	"peer.Peer.memberLimits":       4096,
	"peer.Peer.noUDP":              4096,
	"peer.Peer.tokens":             4096,
	"state.State.absent":           1024,
	"state.State.absentAt":         1024,
	"state.State.removed":          1024,
	"state.State.tombstones":       1024,
	"transport.PacketFilter.addrs": 4096 + 2, // and the live members
	"transport.Sources.last":       4096,

	// Events, queries and other messages.
	"cluster.metricNames.names": 1024,
	"event.Log.ring":            8192,
	"event.order.newest":        2 * 8193, // pruned when it has doubled
	"gossip.seen.old":           8192,
	"gossip.seen.young":         8192,
	"logs.Ring.lines":           512,
	"receipt.Store.byID":        4096,
	"receipt.Store.newest":      4096,
	"receipt.Store.records":     4096,
	"receipt.queries.order":     1024,
	"receipt.queries.runs":      1024,
	"state.EventRing.slots":     8192,
	"state.queryRing.slots":     512,

	// Instances and watches.
	"catalog.halfCache.known": 8192, // two caches, which are limited to 1 MiB each
	"entries.indexes.seen":    16384,
	"kv.changeLog.ring":       4096,
}

// bytesPerRound is the limit for the growth of the whole heap while all buffers are filling.
const bytesPerRound = 16 << 10

// usage is what the process holds after a phase.
type usage struct {
	fields     map[string]int
	heap       int
	goroutines int
}

func TestOnlyBoundedBuffersGrow(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		c := startChurn(t)
		defer c.End()

		var before usage
		for phase := range *phases {
			c.run(*rounds)
			after := c.measure()
			t.Logf("%d rounds: %d KiB, %d goroutines", c.rounds, after.heap>>10, after.goroutines)
			if phase > 0 {
				checkGrowth(t, before, after)
			}
			before = after
		}
	})
}

func checkGrowth(t *testing.T, before, after usage) {
	t.Helper()
	leak := *rounds / 4 // a leak may affect only the members that leave, or those that crash
	for field, size := range after.fields {
		limit, bounded := buffers[field]
		if bounded && size > limit {
			t.Errorf("%s has %d elements, above its limit of %d", field, size, limit)
		}
		if !bounded && size-before.fields[field] >= leak {
			t.Errorf("%s has grown from %d to %d, and has no known limit", field, before.fields[field], size)
		}
	}

	// These checks cover what countFields cannot see, such as the RPC server.
	if after.goroutines-before.goroutines >= leak {
		t.Errorf("the goroutines have grown from %d to %d", before.goroutines, after.goroutines)
	}
	if growth := (after.heap - before.heap) / *rounds; growth > bytesPerRound {
		t.Errorf("the heap grows by %d bytes in each round; find them with -profiles", growth)
	}
}

func (c *churn) measure() usage {
	synctest.Wait()
	fields := countFields(c.lasting.Agent)

	runtime.GC()
	runtime.GC() // a sync.Pool survives one collection
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)

	if *profiles != "" {
		file, err := os.Create(filepath.Join(*profiles, fmt.Sprint(c.rounds, ".heap")))
		c.Must(err)
		c.Must(pprof.WriteHeapProfile(file))
		c.Must(file.Close())
	}
	return usage{fields: fields, heap: int(stats.HeapAlloc), goroutines: runtime.NumGoroutine()}
}
