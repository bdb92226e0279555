package entries

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/simulation/clustertest"
	"github.com/gossip/gossip/agent/internal/simulation/inmemory"
)

var idleAgents = flag.Int("idle-agents", 40, "number of agents in TestIdleTraffic")

// An idle agent sends less than 500 bytes a second, even if the members remember different pasts.
func TestIdleTraffic(t *testing.T) {
	n := *idleAgents
	clustertest.WithCluster(t, n, nil, func(t *testing.T, b *clustertest.Cluster) {
		if err := b.Agents[inmemory.Name(0)].Session().UserEvent("deploy", nil, false); err != nil {
			t.Fatal(err)
		}
		if err := b.Agents[inmemory.Name(1)].Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		b.Stop(inmemory.Name(1))
		b.Stop(inmemory.Name(2))
		time.Sleep(time.Minute)
		b.StartNth(n, nil)
		b.StartNth(n+1, nil)
		time.Sleep(time.Minute)

		const span = 3 * time.Minute
		before := b.Net.Counters()
		time.Sleep(span)
		after := b.Net.Counters()
		const packetHeaders, connectionHeaders = 28, 400
		dials := after.Dials - before.Dials
		bytes := after.PacketBytes - before.PacketBytes + packetHeaders*(after.Packets-before.Packets) +
			after.StreamBytes - before.StreamBytes + connectionHeaders*dials
		rate := float64(bytes) / float64(n) / span.Seconds()
		t.Logf("each of %d agents sends %.0f B/s; %d connections", n, rate, dials)
		if rate > 500 || dials > uint64(n)*3/2 {
			t.Error("want at most 500 B/s, and half as many connections as Serf")
		}
	})
}

// A comparison spreads an entry whose pushes were lost.
func TestLostEntryIsFetched(t *testing.T) {
	clustertest.WithCluster(t, 2, nil, func(_ *testing.T, b *clustertest.Cluster) {
		b.Net.Loss(1)
		b.Write(inmemory.Name(0), "key", "value")
		synctest.Wait()
		b.Net.Loss(0)
		b.AwaitEntries("key=value", 10*time.Second)
	})
}

// Only the writer sends an entry to all members, whether its message has the value or not.
func TestWriteCostsFewPackets(t *testing.T) {
	const n = 20
	clustertest.WithCluster(t, n, nil, func(t *testing.T, b *clustertest.Cluster) {
		b.Write(inmemory.Name(0), "key", "first")
		for size, most := range map[int]uint64{10: 2, 1024: 2, 8192: 6} {
			// These agents all probe at the same moment, which can fall into the time of one write.
			var costs []uint64
			for _, letter := range []string{"x", "y"} {
				time.Sleep(30 * time.Second)
				value, before := strings.Repeat(letter, size), b.Net.Counters().Packets
				b.Write(inmemory.Name(1), "key", value)
				time.Sleep(100 * time.Millisecond)
				costs = append(costs, (b.Net.Counters().Packets-before)/n)
				b.AwaitEntries("key="+value, time.Second)
			}
			if slices.Min(costs) > most {
				t.Errorf("%d bytes: %d packets for each agent, want at most %d", size, costs, most)
			}
		}
	})
}
