package agent

import (
	"flag"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gossip/gossip/agent/internal/lamport"
	"github.com/gossip/gossip/agent/internal/state"
	"github.com/gossip/gossip/agent/internal/wire"
)

var idleAgents = flag.Int("idle-agents", 40, "number of agents in TestIdleTraffic")

// An idle agent sends less than 500 bytes a second, even if the members remember different pasts.
func TestIdleTraffic(t *testing.T) {
	n := *idleAgents
	withCluster(t, n, nil, func(t *testing.T, b *bubble) {
		if _, err := b.agents[nthName(0)].core.UserEvent(t.Context(), state.UserEvent{Name: "deploy"}); err != nil {
			t.Fatal(err)
		}
		if err := b.agents[nthName(1)].Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		b.stop(nthName(1))
		b.stop(nthName(2))
		time.Sleep(time.Minute)
		b.startNth(n, nil)
		b.startNth(n+1, nil)
		time.Sleep(time.Minute)

		const span = 3 * time.Minute
		before := b.net.Counters()
		time.Sleep(span)
		after := b.net.Counters()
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

// Comparisons spread changes that are never gossiped.
func TestDifferencesAreRepaired(t *testing.T) {
	withCluster(t, 3, nil, func(t *testing.T, b *bubble) {
		b.stop(nthName(2))
		b.sees(2, everyone, time.Minute)
		from, to := b.agents[nthName(0)], b.agents[nthName(1)]
		var got userEvents
		got.follow(to)
		from.core.Post(state.RemoteState{State: &wire.PushPull{
			LeftMembers: []string{nthName(2)}, StatusLTimes: map[string]lamport.Time{nthName(2): 100},
			Events: []*wire.EventSlot{{LTime: 1, Events: []wire.SlotEvent{{Name: "deploy"}}}},
		}})
		b.net.Loss(1)
		b.write(nthName(0), "key", "value")
		synctest.Wait()
		b.net.Loss(0)
		time.Sleep(10 * time.Second)
		synctest.Wait()
		if status := b.status(nthName(1), nthName(2)); status != "left" {
			t.Errorf("the member is %s, want left", status)
		}
		if !slices.Equal(got.names, []string{"deploy"}) {
			t.Errorf("delivered %q, want deploy once", got.names)
		}
		if to.kv.Get("key") == nil {
			t.Error("the entry is missing")
		}
	})
}

// An agent learns a new incarnation number that gossip did not bring, although the tags are the same.
func TestMissedIncarnationIsRepaired(t *testing.T) {
	withCluster(t, 3, nil, func(t *testing.T, b *bubble) {
		from, to := b.agents[nthName(0)], b.agents[nthName(1)]
		meta, err := wire.EncodeTags(from.Tags(), uint8(from.cfg.Protocol))
		if err != nil {
			t.Fatal(err)
		}
		b.net.Reject(func(network string, _, _ netip.AddrPort) bool { return network == "udp" })
		if err := from.gossip.UpdateMeta(meta, time.Second); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		b.net.Reject(func(string, netip.AddrPort, netip.AddrPort) bool { return false })
		time.Sleep(30 * time.Second)
		want, _ := from.gossip.Incarnation(nthName(0))
		if got, _ := to.gossip.Incarnation(nthName(0)); got != want || got < 2 {
			t.Errorf("incarnation %d, want %d", got, want)
		}
	})
}
